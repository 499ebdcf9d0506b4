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
		r := &rebuild{p: p, done: done, leader: metalog.Leader{
			Cluster: m.host, Queue: m.queue, Partition: id, Broker: leader, Epoch: leaderEpoch, ReplicaID: m.node.NodeID,
		}}
		positions := []int64{metalog.EarliestLocal, metalog.Earliest}
		if empty && m.SkipsTieredRecords() {
			positions = []int64{metalog.EarliestLocal, metalog.EarliestPendingUpload, metalog.Earliest}
		}
		forEach(positions, r.listOffset, onSuccess(r.finish, r.onOffsetsListed))
	})
}

// rebuild is one attempt of Rebuild. It lists the leader's offsets, syncs the metadata, chooses a
// remote segment, and reads the state at that segment's end.
type rebuild struct {
	p      *partition
	leader metalog.Leader
	prefix storage.Prefix
	done   func(storage.Prefix, error)
	// Both hold the last offset before the leader's local log. An unclean election has overruled
	// the end of partial.
	whole, partial *catalog.Segment
}

// listOffset asks the leader for a position in its log, and raises the prefix's start or end to it.
func (r *rebuild) listOffset(position int64, done func(error)) {
	r.leader.ListOffset(position, func(found int64, err error) {
		if position == metalog.Earliest {
			r.prefix.Start = max(r.prefix.Start, found)
		} else {
			r.prefix.End = max(r.prefix.End, found)
		}
		if errors.Is(err, kerr.UnsupportedVersion) && position == metalog.EarliestPendingUpload {
			err = nil // an older leader
		}
		done(err)
	})
}

func (r *rebuild) onOffsetsListed() {
	r.p.shard.Sync(onSuccess(r.finish, r.onMetadataSynced))
}

// candidate is a remote segment whose records up to end may be part of the leader's log.
type candidate struct {
	segment *catalog.Segment
	end     int64
	chosen  **catalog.Segment // set to segment if they are
}

func (r *rebuild) onMetadataSynced() {
	var candidates []candidate
	for _, s := range r.p.catalog().Containing(r.prefix.End - 1) {
		candidates = append(candidates, candidate{s, s.Next, &r.whole}, candidate{s, r.prefix.End, &r.partial})
	}
	forEach(candidates, r.checkCandidate, r.onSegmentChosen)
}

func (r *rebuild) checkCandidate(c candidate, done func(error)) {
	r.leader.EpochEnd(c.segment.Lineage().EpochAt(c.end-1), func(epochEnd int64, err error) {
		if err == nil && epochEnd >= c.end {
			*c.chosen = c.segment
		}
		done(err)
	})
}

func (r *rebuild) onSegmentChosen(err error) {
	switch s := cmp.Or(r.whole, r.partial); {
	case err != nil:
		r.finish(err)
	case r.prefix.Start >= r.prefix.End: // retention has deleted the remote records
		r.finish(nil)
	case s == nil:
		r.finish(fmt.Errorf("%w %d", reader.ErrNoSegment, r.prefix.End-1))
	default:
		r.readState(s)
	}
}

func (r *rebuild) readState(s *catalog.Segment) {
	if s == r.whole {
		r.prefix.End = s.Next
	}
	search := &reader.StateSearch{Segment: s, Offset: r.prefix.End, Earlier: r.p.catalog().Containing(s.Base - 1)}
	finish := r.p.m.onQueue(func(err error) {
		if err == nil {
			r.prefix.Epochs, r.prefix.Snapshot = search.Epochs, search.Producers.EncodeSnapshot()
		}
		r.finish(err)
	})
	if err := r.p.m.reader.Rebuild(search, finish); !errors.Is(err, ErrPending) {
		finish(err)
	}
}

func (r *rebuild) finish(err error) {
	p := r.p
	if err == nil {
		p.rebuildFailures = 0
		p.counters.rebuild.add(0)
		r.done(r.prefix, nil)
		return
	}
	p.m.reportAttempt(Rebuild, p.id, p.rebuildFailures, err)
	p.m.queue.After(p.m.backoff(p.rebuildFailures), "rebuild failed", func() { r.done(storage.Prefix{}, err) })
	p.rebuildFailures++
}
