package backup

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/backup/task"
	"github.com/ottla-io/ottla/internal/mirror/source"
)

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
	for _, p := range r.working() {
		p.err = c.checkSilentReplicas(p)
	}
	return nil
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

// checkSilentReplicas fails if a successor of the leader may have committed records. Any broker may be as late
// as a deposed leader, except the successor and its in-sync followers, which are at least min.insync.replicas.
// Replicas that every broker knows to be fenced count as dead, or a dead broker would stop the backup for good.
func (c *confirmation) checkSilentReplicas(p *partition) error {
	var silent int
	var alive string
	for _, id := range c.replicas[p] {
		if !c.responded[id] && p.r.metadata.Brokers[id] != p.leader.Addr {
			silent, alive = silent+1, cmp.Or(alive, c.listed[id])
		}
	}
	if alive == "" || silent < min(p.topic.minISR, len(c.replicas[p])) {
		return nil
	}
	return fmt.Errorf("its replica on broker %s does not respond, and may have become the leader", alive)
}
