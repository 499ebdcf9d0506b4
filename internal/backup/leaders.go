package backup

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/env/task"
	"github.com/ottla-io/ottla/internal/mirror/source"
)

// fencedProbeTimeout is how long each checkpoint waits for a broker that is probably dead.
const fencedProbeTimeout = 500 * time.Millisecond

// confirmation is what the brokers say of the leaders after the readings.
type confirmation struct {
	responded map[int32]bool
	listed    map[int32]string // the brokers that are alive according to some metadata
	replicas  map[*partition][]int32
}

// confirmLeaders asks every broker for the metadata. The readings go by name and come from the leaders of the
// first metadata, so they say nothing if a topic was re-created or a leader had been deposed. A deposed
// leader's high watermark lacks records whose transaction may have its markers in other partitions.
func (r *round) confirmLeaders() (failure error) {
	c := confirmation{responded: map[int32]bool{}, listed: map[int32]string{}, replicas: map[*partition][]int32{}}
	c.compare(r.partitions, r.metadata)
	ids, names := slices.Sorted(maps.Keys(r.metadata.Brokers)), namesOf(r.topics)
	task.Each(r.task, len(ids), maxFetches, func(i int, done func(*source.Metadata, error)) {
		r.cluster.MetadataAt(r.metadata.Brokers[ids[i]], names, done)
	}, func(i int, later *source.Metadata, err error) bool {
		if failure = cmp.Or(failure, err); err == nil {
			c.responded[ids[i]] = true
			c.compare(r.working(), later)
		}
		return true
	})
	if len(c.responded) == 0 {
		return fmt.Errorf("cannot read the cluster's metadata again: %w", failure)
	}
	maps.Copy(r.addresses, c.listed)
	for _, p := range r.working() {
		p.err = c.checkSilentReplicas(p)
	}
	r.askFencedBrokers(&c, names)
	return nil
}

// askFencedBrokers looks for a successor among the replicas that count as dead. They may have returned while the
// brokers that have responded were cut off. Their metadata may also be very old, so only a later leader epoch counts.
func (r *round) askFencedBrokers(c *confirmation, topics []string) {
	addresses := map[string]bool{}
	for _, p := range r.working() {
		for _, id := range c.possibleSuccessors(p) {
			if addr, isKnown := r.addresses[id]; isKnown {
				addresses[addr] = true
				continue
			}
			for _, addr := range r.Bootstrap {
				addresses[addr] = true
			}
		}
	}
	for id := range c.responded {
		delete(addresses, r.metadata.Brokers[id])
	}
	if len(addresses) == 0 {
		return
	}
	var responses []*source.Metadata
	for _, addr := range slices.Sorted(maps.Keys(addresses)) {
		r.cluster.Peek(addr, topics, func(m *source.Metadata, _ error) { r.task.Post(func() { responses = append(responses, m) }) })
	}
	r.task.UntilOrFor(fencedProbeTimeout, func() bool { return len(responses) == len(addresses) })
	for _, m := range responses {
		for _, p := range r.working() {
			if m != nil && m.Leader(p.name).Epoch > p.leader.Epoch && topicID(p.name.Topic, m.Topics[p.name.Topic]) == p.topic.ID {
				p.err = errors.New("its leader has been replaced, and does not know that yet")
			}
		}
	}
}

// compare fails the partitions that one broker's metadata contradicts, and notes the replicas of the others.
func (c *confirmation) compare(partitions []*partition, m *source.Metadata) {
	maps.Copy(c.listed, m.Brokers)
	for _, p := range partitions {
		switch at, leader := m.Topics[p.name.Topic], m.Leader(p.name); {
		case p.err != nil:
		case at == nil || at.Err != nil || topicID(p.name.Topic, at) != p.topic.ID:
			p.err = errors.New("the brokers do not agree that the topic exists")
		case leader.Epoch > p.leader.Epoch, leader.Epoch < 0 && leader.Addr != p.leader.Addr, len(at.Leaders) > int(p.topic.Partitions):
			p.err = errors.New("its metadata changed during the checkpoint")
		case int(p.name.Index) < len(at.Replicas):
			for _, id := range at.Replicas[p.name.Index] {
				if !slices.Contains(c.replicas[p], id) {
					c.replicas[p] = append(c.replicas[p], id)
				}
			}
		}
	}
}

// possibleSuccessors returns the replicas that have not responded, if they are enough to have committed records. Any
// broker may be as late as a deposed leader, except the successor and its in-sync followers, which are at least
// min.insync.replicas.
func (c *confirmation) possibleSuccessors(p *partition) (silent []int32) {
	for _, id := range c.replicas[p] {
		if !c.responded[id] && p.r.metadata.Brokers[id] != p.leader.Addr {
			silent = append(silent, id)
		}
	}
	if len(silent) < min(p.topic.minISR, len(c.replicas[p])) {
		return nil
	}
	return silent
}

// checkSilentReplicas fails if a successor of the leader may have committed records. Replicas that every broker
// knows to be fenced count as dead, or a dead broker would stop the backup for good.
func (c *confirmation) checkSilentReplicas(p *partition) error {
	for _, id := range c.possibleSuccessors(p) {
		if alive := c.listed[id]; alive != "" {
			return fmt.Errorf("its replica on broker %s does not respond, and may have become the leader", alive)
		}
	}
	return nil
}
