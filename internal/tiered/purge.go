package tiered

import (
	"maps"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/tiered/catalog"
	"github.com/ottla-io/ottla/internal/tiered/metalog"
)

// When a tiered topic is deleted, the leader of each partition marks it in the metadata and deletes
// its segments. The followers and the leader of the metadata partition do the same a little later.
// The latter also adopts the partitions whose topic no longer exists, so that neither a restart nor an
// outage of the metadata topic can leave objects behind.

const (
	// adoptIntervals is the number of task intervals between two searches for such partitions.
	adoptIntervals = 10
	// graceIntervals is for how many task intervals, by default a day, the segments of a topic stay
	// if no broker has recorded its deletion.
	graceIntervals = 2880
)

// absence is a partition that has segments, but neither a topic nor a mark.
type absence struct {
	since  time.Duration
	logged bool
}

func (m *Manager) topicDeleted(t *image.Topic, before *image.Image) {
	if tiered, disabled := m.mode(before, t.Name); !tiered && !disabled {
		return
	}
	for i := range int32(len(t.Partitions)) {
		id := catalog.PartitionID{Topic: t.Name, TopicID: t.ID, Partition: i}
		switch p := t.Partition(i); {
		case p.Leader == m.node.NodeID:
			m.purge(id, 0)
		case p.HasReplica(m.node.NodeID), m.leadsShard(id.MetadataPartition(m.metadata.Options.Partitions)):
			m.purge(id, m.options.Load().interval)
		}
	}
}

func (m *Manager) leadsShard(index int32) bool {
	p := m.img.Topics.Partition(metalog.Topic, index)
	return p != nil && p.Leader == m.node.NodeID
}

// adoptDeletions also creates the metadata topic. It leaves errors to the tasks of the partitions.
func (m *Manager) adoptDeletions() {
	m.queue.After(adoptIntervals*min(m.options.Load().interval, time.Hour), "adopt deletions", m.adoptDeletions)
	m.metadata.Trim()
	maps.DeleteFunc(m.topicless, func(id catalog.PartitionID, _ *absence) bool { return !m.wants(id) })
	m.knownSegments.Store(int64(m.metadata.Segments()))
	t := m.img.Topics.ByName(metalog.Topic)
	if t == nil {
		m.metadata.Create(func(error) {})
		return
	}
	for i := range int32(len(t.Partitions)) {
		if !m.leadsShard(i) {
			continue
		}
		shard := m.metadata.Shard(i)
		shard.Sync(func(err error) {
			if err == nil {
				m.adoptIn(shard)
			}
		})
	}
}

// adoptIn purges a partition without a mark only after a grace period, and after the controller has
// confirmed the image. The topic was created before its first upload, so the confirmed image lacks it
// because it was deleted, or because the quorum has lost metadata. The two look the same from here.
func (m *Manager) adoptIn(shard *metalog.Shard) {
	missing := func(id catalog.PartitionID) bool { return m.img.Topics.ByID(id.TopicID) == nil && m.purges[id] == nil }
	now, grace := m.env.Monotonic(), graceIntervals*min(m.options.Load().interval, time.Hour)
	var unmarked []catalog.PartitionID
	for _, id := range slices.SortedFunc(maps.Keys(shard.Catalog), catalog.PartitionID.Compare) {
		switch p, absent := shard.Catalog[id], m.topicless[id]; {
		case len(p.Segments) == 0 || !missing(id):
			delete(m.topicless, id)
		case p.Marked:
			m.purge(id, 0)
		case absent == nil: // the image may only be behind
			m.topicless[id] = &absence{since: now}
		case !absent.logged:
			absent.logged = true
			m.env.Logger().Warn("Found remote segments of a topic that does not exist, and will delete them; unless the topic was deleted, restore the cluster's metadata or copy the objects",
				"partition", id, "topicId", id.TopicID.String(), "prefix", m.layout.Prefix(id), "deleteAfter", grace)
		case now-absent.since >= grace:
			unmarked = append(unmarked, id)
		}
	}
	if len(unmarked) == 0 {
		return
	}
	m.confirm(func(err error) {
		for _, id := range unmarked {
			if err != nil {
				m.report(Delete, id, err)
			} else if missing(id) {
				m.env.Logger().Info("Deleting the remote segments of a deleted topic", "partition", id, "topicId", id.TopicID.String())
				m.purge(id, 0)
			}
		}
	})
}

// purge starts the task that removes all objects of a deleted partition. The task lists them twice,
// because an upload may have been in flight the first time.
func (m *Manager) purge(id catalog.PartitionID, delay time.Duration) {
	if m.purges[id] != nil {
		return
	}
	t, shard, listings := &task{m: m, operation: Delete, partition: id}, m.metadata.ShardOf(id), 0
	next := func(done func(error)) {
		known := shard.Catalog.Partition(id)
		if len(known.Segments) > 0 {
			t.schedule(0)
			if known.Marked {
				m.deleteSegment(known.Segments[0], done)
			} else {
				shard.Append(func() ([]byte, error) { return id.MarkRecord(m.node.NodeID, m.nowMs()) }, done)
			}
			return
		}
		uploads := []string{m.layout.Prefix(id)}
		for _, s := range known.Abandoned {
			uploads = append(uploads, m.layout.Keys(s.Segment)...)
		}
		m.deleteListed(id, uploads, func(string) bool { return true }, func(err error) {
			t.delay = adoptIntervals * min(t.delay, time.Hour)
			listings++
			if err == nil && listings > 1 {
				t.stop()
				delete(m.purges, id)
			}
			done(err)
		})
	}
	t.run = func(done func(error)) {
		shard.Sync(onSuccess(done, func() {
			m.expirers.run(next, done)
		}))
	}
	m.purges[id] = t
	t.schedule(delay)
}
