package tiered

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/tiered/catalog"
	"github.com/ottla-io/ottla/internal/tiered/metalog"
	"github.com/ottla-io/ottla/internal/tiered/reader"
)

// SkipsTieredRecords reports whether an empty follower starts at the first offset that awaits its
// upload (KIP-1023), and not at the leader's local log start.
func (m *Manager) SkipsTieredRecords() bool { return m.options.Load().fromLastTiered }

// Rebuild finds the state from which a follower can fetch after OFFSET_MOVED_TO_TIERED_STORAGE. It
// reports a failure, and passes it to done only after a backoff. Any goroutine may call it.
func (m *Manager) Rebuild(id catalog.PartitionID, leader, leaderEpoch int32, empty bool, done func(storage.Prefix, error)) {
	m.queue.Post("rebuild", func() {
		p := m.partitions[id]
		if p == nil { // the image is on its way
			m.queue.After(m.backoff(0), "rebuild", func() { done(storage.Prefix{}, kerr.ReplicaNotAvailable) })
			return
		}
		r := &rebuild{p: p, leader: metalog.Leader{
			Cluster: m.host, Queue: m.queue, Partition: id, Broker: leader, Epoch: leaderEpoch, ReplicaID: m.node.NodeID,
		}}
		steps := []step{r.list(metalog.EarliestLocal, &r.prefix.End)}
		if empty && m.SkipsTieredRecords() {
			steps = append(steps, r.list(metalog.EarliestPendingUpload, &r.prefix.End))
		}
		sequence(func(err error) { r.finish(err, done) },
			append(steps, r.list(metalog.Earliest, &r.prefix.Start), p.shard.Sync, r.chooseSegment, r.readState)...)
	})
}

// rebuild is one attempt of Rebuild.
type rebuild struct {
	p      *partition
	leader metalog.Leader
	prefix storage.Prefix
	// Both hold the last offset before the leader's local log. An unclean election has overruled
	// the end of partial.
	whole, partial *catalog.Segment
}

// list returns the step that raises an offset to a position of the leader's log.
func (r *rebuild) list(position int64, offset *int64) step {
	return func(done func(error)) {
		r.leader.ListOffset(position, func(found int64, err error) {
			*offset = max(*offset, found)
			if errors.Is(err, kerr.UnsupportedVersion) && position == metalog.EarliestPendingUpload {
				err = nil // an older leader
			}
			done(err)
		})
	}
}

// chooseSegment asks the leader which candidates are in its lineage.
func (r *rebuild) chooseSegment(done func(error)) {
	var steps []step
	test := func(s *catalog.Segment, end int64, chosen **catalog.Segment) step {
		return func(done func(error)) {
			r.leader.EpochEnd(s.Lineage().EpochAt(end-1), func(epochEnd int64, err error) {
				if err == nil && epochEnd >= end {
					*chosen = s
				}
				done(err)
			})
		}
	}
	for _, s := range r.p.catalog().Containing(r.prefix.End - 1) {
		steps = append(steps, test(s, s.Next, &r.whole), test(s, r.prefix.End, &r.partial))
	}
	sequence(done, steps...)
}

func (r *rebuild) readState(done func(error)) {
	m, s := r.p.m, cmp.Or(r.whole, r.partial)
	switch {
	case r.prefix.Start >= r.prefix.End: // retention has deleted the remote records
		done(nil)
		return
	case s == nil:
		done(fmt.Errorf("%w %d", reader.ErrNoSegment, r.prefix.End-1))
		return
	case s == r.whole:
		r.prefix.End = s.Next
	}
	search := &reader.StateSearch{Segment: s, Offset: r.prefix.End, Earlier: r.p.catalog().Containing(s.Base - 1)}
	finish := m.onQueue(func(err error) {
		if err == nil {
			r.prefix.Epochs, r.prefix.Snapshot = search.Epochs, search.Producers.EncodeSnapshot()
		}
		done(err)
	})
	if err := m.reader.Rebuild(search, finish); !errors.Is(err, ErrPending) {
		finish(err)
	}
}

func (r *rebuild) finish(err error, done func(storage.Prefix, error)) {
	p := r.p
	if err == nil {
		p.rebuildFailures = 0
		p.counters.rebuild.add(0)
		done(r.prefix, nil)
		return
	}
	p.m.report(Rebuild, p.id, err)
	p.m.queue.After(p.m.backoff(p.rebuildFailures), "rebuild failed", func() { done(storage.Prefix{}, err) })
	p.rebuildFailures++
}
