package balancer

import (
	"maps"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/controller/balancer/ledger"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
)

// history is what an image does not say: when things happened, and who did them. Every controller
// keeps it, also while it stands by or the balancer is off, so that a failover loses nothing. A
// controller that has just started counts from its start. All times are monotonic.
type history struct {
	startedAt time.Duration
	downSince map[int32]time.Duration // by fenced broker
	// freedAt is when a broker last gave up a replica, whose files it deletes after a delay.
	freedAt map[int32]time.Duration
	// operatorAt is when someone else last changed an assignment, or 0.
	operatorAt time.Duration
	// emptied adds brokers to the ledger's list, or removes them, until the ledger agrees.
	emptied map[int32]bool
}

func newHistory(now time.Duration) *history {
	return &history{
		startedAt: now, downSince: map[int32]time.Duration{}, freedAt: map[int32]time.Duration{}, emptied: map[int32]bool{},
	}
}

func (h *history) clone() *history {
	c := *h
	c.downSince, c.freedAt, c.emptied = maps.Clone(h.downSince), maps.Clone(h.freedAt), maps.Clone(h.emptied)
	return &c
}

// update takes in the next image.
func (h *history) update(d *image.Delta, img *image.Image, isSnapshot bool, now time.Duration) {
	for _, id := range d.Brokers() {
		before, b := d.Base().Cluster.Broker(id), img.Cluster.Broker(id)
		// A snapshot may hide that the broker was up in between.
		if _, wasDown := h.downSince[id]; b == nil || !b.Fenced {
			delete(h.downSince, id)
		} else if !wasDown || isSnapshot {
			h.downSince[id] = now
		}
		if b == nil || before != nil && isRenewed(before, b) {
			h.emptied[id] = false
		}
	}
	h.updateAssignments(d, img, now)
	if len(h.emptied) > 0 && (ledger.Changed(d) || len(d.Brokers()) > 0) {
		stored := ledger.Read(img).Emptied
		maps.DeleteFunc(h.emptied, func(id int32, is bool) bool { return is == slices.Contains(stored, id) })
	}
}

// isRenewed reports whether a broker has been uncordoned, or has come back with only new disks.
func isRenewed(before, b *image.Broker) bool {
	keepsDir := slices.ContainsFunc(b.Directories, func(dir uuid.UUID) bool { return slices.Contains(before.Directories, dir) })
	return b.Epoch != before.Epoch && len(before.Directories) > 0 && !keepsDir ||
		b.Epoch == before.Epoch && len(before.CordonedDirs) > 0 && len(b.CordonedDirs) == 0
}

func (h *history) updateAssignments(d *image.Delta, img *image.Image, now time.Duration) {
	var ledgers []ledger.Ledger // before and after
	var reduced []int32         // the brokers that have lost a replica to an operator
	for _, t := range d.Topics().Changed() {
		if t.Old == nil {
			continue
		}
		for _, index := range t.Partitions() {
			old, p := t.Old.Partition(index), t.New.Partition(index)
			if old == nil || p == nil {
				continue
			}
			for i, id := range old.Replicas {
				if dir := old.Directories[i]; !p.HasReplica(id) || !dir.Reserved() && p.Directory(id) != dir {
					h.freedAt[id] = now
				}
			}
			if slices.Equal(old.Replicas, p.Replicas) && slices.Equal(old.RemovingReplicas, p.RemovingReplicas) &&
				slices.Equal(old.AddingReplicas, p.AddingReplicas) {
				continue
			}
			if ledgers == nil {
				ledgers = []ledger.Ledger{ledger.Read(d.Base()), ledger.Read(img)}
			}
			id := protocol.PartitionID{TopicID: t.New.ID, Partition: index}
			before, after := ledgers[0].Find(id), ledgers[1].Find(id)
			if after.Matches(p) || before.Matches(old) && after == nil {
				continue // the balancer's move has started, completed or been cancelled by the balancer
			}
			h.operatorAt = now
			for _, id := range p.Replicas {
				if !old.HasReplica(id) {
					h.emptied[id] = false
				}
			}
			for _, id := range old.Replicas {
				if !p.HasReplica(id) && !slices.Contains(old.AddingReplicas, id) && !slices.Contains(reduced, id) {
					reduced = append(reduced, id)
				}
			}
		}
	}
	for _, id := range reduced {
		// An operator who moves the replicas off a dead broker has not asked for it to stay empty.
		if b := img.Cluster.Broker(id); b != nil && !b.Fenced && !HasReplica(img, id) {
			h.emptied[id] = true
		}
	}
}

// HasReplica reports whether any partition has a replica on the broker.
func HasReplica(img *image.Image, broker int32) bool {
	for t := range img.Topics.All() {
		for _, p := range t.Partitions {
			if p.HasReplica(broker) {
				return true
			}
		}
	}
	return false
}

// emptiedBrokers returns the ledger's list with the changes that it lacks.
func (h *history) emptiedBrokers(stored []int32, img *image.Image) (ids []int32) {
	for b := range img.Cluster.Brokers() {
		if is, changed := h.emptied[b.ID]; is || !changed && slices.Contains(stored, b.ID) {
			ids = append(ids, b.ID)
		}
	}
	return ids
}
