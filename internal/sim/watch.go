package sim

import (
	"fmt"
	"slices"
	"time"

	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/uuid"
)

// lookEvery is how often a watch looks.
const lookEvery = 10 * time.Millisecond

// watch looks into the memories of all nodes while a cluster runs, and compares them with each other and with what they were. It asks for what
// must hold at any moment: invariants 7 to 10 of a partition.
type watch struct {
	c *Cluster
	// led is which life of a broker acted as the leader of a partition in an epoch.
	led map[ledEpoch]*envsim.Node
	// committed is up to where a leader has called records committed.
	committed map[partitionKey]commitment
	known     map[partitionKey]*image.Partition // in the newest image so far
	offset    int64                             // of that image
	err       error
}

type partitionKey struct {
	topic uuid.UUID
	index int32
}

type ledEpoch struct {
	partitionKey
	epoch int32
}

type commitment struct {
	end       int64
	epoch     int32 // of the leader that said so
	partition int32 // epoch that it knew: an older ISR may have had members that were not waited for any more
}

// newWatch begins to look.
func newWatch(c *Cluster) *watch {
	w := &watch{c: c, led: map[ledEpoch]*envsim.Node{}, committed: map[partitionKey]commitment{}, known: map[partitionKey]*image.Partition{}}
	w.again()
	return w
}

func (w *watch) again() {
	w.c.After(lookEvery, "watch", func() {
		if w.err == nil {
			w.err = w.look()
		}
		w.again()
	})
}

func (w *watch) look() error {
	var newest *image.Image
	for _, m := range w.c.Brokers() {
		if m.node == nil || !m.machine.Alive() || m.err != nil || m.node.Replicas() == nil {
			continue
		}
		if img := m.node.Broker().Image(); newest == nil || img.Provenance.Offset > newest.Provenance.Offset {
			newest = img
		}
		for _, p := range m.node.Replicas().All() {
			if err := w.replica(m, p); err != nil {
				return err
			}
		}
	}
	if newest == nil || newest.Provenance.Offset <= w.offset {
		return nil
	}
	w.offset = newest.Provenance.Offset
	return w.metadata(newest)
}

// replica looks at one broker's replica.
func (w *watch) replica(m *Member, p *replica.Partition) error {
	log := p.Log()
	if log == nil {
		return nil
	}
	high, end := log.HighWatermark(), log.EndOffset()
	if high > end {
		return fmt.Errorf("invariant 10: %s has the high watermark %d of %s, whose log ends at %d", m.name, high, p.Name(), end)
	}
	if !p.IsLeader() {
		return w.follower(m, p)
	}
	_, epoch := p.Leadership()
	key := partitionKey{p.ID, p.Index}
	at := ledEpoch{key, epoch}
	if before := w.led[at]; before == nil {
		w.led[at] = m.machine
	} else if before != m.machine {
		return fmt.Errorf("invariant 8: %s in leader epoch %d is led by %s, and was led by another broker, or in another life of it", p.Name(), epoch, m.name)
	}
	if begun := log.LatestEpoch(); begun != epoch && !m.diskFailed {
		return fmt.Errorf("invariant 9: %s leads %s in epoch %d, and would tell its followers that nothing is newer than epoch %d", m.name, p.Name(), epoch, begun)
	}
	known := w.committed[key]
	if epoch > known.epoch && end < known.end {
		return fmt.Errorf("invariant 9: %s leads %s in epoch %d with a log up to %d, and in epoch %d records were committed up to %d",
			m.name, p.Name(), epoch, end, known.epoch, known.end)
	}
	if high > known.end {
		w.committed[key] = commitment{high, epoch, p.State().PartitionEpoch}
	}
	return nil
}

// follower looks whether the last record that a follower calls committed is of the same leader epoch as its leader's: then all before it are too.
func (w *watch) follower(m *Member, p *replica.Partition) error {
	leader, epoch := p.Leadership()
	l := w.c.broker(leader)
	if leader < 0 || l.node == nil || !l.machine.Alive() || l.err != nil || l.node.Replicas() == nil {
		return nil
	}
	of, err := l.node.Replicas().PartitionByID(p.ID, p.Index)
	if err != nil || !of.IsLeader() || of.Log() == nil {
		return nil
	}
	if _, e := of.Leadership(); e != epoch {
		return nil // one of them has not heard of the other's
	}
	last := p.Log().HighWatermark() - 1
	if last < max(p.Log().StartOffset(), of.Log().StartOffset()) {
		return nil
	}
	if mine, its := p.Log().EpochAt(last), of.Log().EpochAt(last); mine != its {
		return fmt.Errorf("invariant 10: %s has a committed record of epoch %d at offset %d of %s, and its leader %s has one of epoch %d", m.name, mine, last, p.Name(), l.name, its)
	}
	return nil
}

// metadata looks at an image that nobody had before.
func (w *watch) metadata(img *image.Image) error {
	for t := range img.Topics.All() {
		for i, p := range t.Partitions {
			if p == nil {
				continue
			}
			key, where := partitionKey{t.ID, int32(i)}, fmt.Sprintf("%s-%d at offset %d", t.Name, i, img.Provenance.Offset)
			for _, id := range p.ISR {
				if !slices.Contains(p.Replicas, id) {
					return fmt.Errorf("invariant 7: %s has the ISR %v and the replicas %v", where, p.ISR, p.Replicas)
				}
			}
			if p.Leader >= 0 && !slices.Contains(p.ISR, p.Leader) {
				return fmt.Errorf("invariant 7: %s has the leader %d, which is not in the ISR %v", where, p.Leader, p.ISR)
			}
			if err := present(img, p); err != nil {
				return fmt.Errorf("invariant 7: %s: %w", where, err)
			}
			for _, id := range p.ELR {
				if slices.Contains(p.ISR, id) || !slices.Contains(p.Replicas, id) {
					return fmt.Errorf("invariant 7: %s has the ELR %v, the ISR %v and the replicas %v", where, p.ELR, p.ISR, p.Replicas)
				}
			}
			if before := w.known[key]; before != nil {
				if err := follows(before, p); err != nil {
					return fmt.Errorf("invariant 7: %s: %w", where, err)
				}
			}
			w.known[key] = p
			if err := w.members(key, p, where); err != nil {
				return err
			}
		}
	}
	return nil
}

// follows looks whether a state of a partition may come after another.
func follows(before, p *image.Partition) error {
	if p.LeaderEpoch < before.LeaderEpoch || p.PartitionEpoch < before.PartitionEpoch {
		return fmt.Errorf("leader epoch %d and partition epoch %d come after %d and %d", p.LeaderEpoch, p.PartitionEpoch, before.LeaderEpoch, before.PartitionEpoch)
	}
	if p.PartitionEpoch != before.PartitionEpoch+1 || len(p.AddingReplicas) > 0 {
		return nil
	}
	for _, id := range p.Replicas {
		if before.HasReplica(id) && slices.Contains(p.RemovingReplicas, id) {
			continue // another reassignment has replaced the one that added it
		}
		if added := !before.HasReplica(id) || slices.Contains(before.AddingReplicas, id); added && !slices.Contains(p.ISR, id) {
			return fmt.Errorf("a reassignment has ended that adds broker %d, which is not in the ISR %v", id, p.ISR)
		}
	}
	return nil
}

// present looks whether all members of an ISR are there. Only the last one stays in it when it is fenced.
func present(img *image.Image, p *image.Partition) error {
	for _, id := range p.ISR {
		if b := img.Cluster.Broker(id); len(p.ISR) > 1 && (b == nil || b.Fenced) {
			return fmt.Errorf("broker %d is fenced, and in the ISR %v", id, p.ISR)
		}
	}
	return nil
}

// members looks whether everybody in the ISR that runs and has heard of this epoch has what is committed: each of them may lead next.
func (w *watch) members(key partitionKey, p *image.Partition, where string) error {
	if p.PartitionEpoch < w.committed[key].partition {
		return nil
	}
	for _, id := range p.ISR {
		m := w.c.broker(id)
		if m.node == nil || !m.machine.Alive() || m.err != nil || m.node.Replicas() == nil {
			continue
		}
		r, err := m.node.Replicas().PartitionByID(key.topic, key.index)
		if err != nil || r.Log() == nil {
			continue // it has not heard of it, or its disk has failed, which the controller will hear
		}
		if end := r.Log().EndOffset(); end < w.committed[key].end {
			return fmt.Errorf("invariant 9: %s has %s in the ISR, whose log ends at %d; records are committed up to %d", where, m.name, end, w.committed[key].end)
		}
	}
	return nil
}
