package tiered

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/tiered/catalog"
	"github.com/ottla-io/ottla/internal/tiered/metalog"
	"github.com/ottla-io/ottla/internal/tiered/objects"
)

// This file decides by the uploads of all partitions whether the broker has the cluster's store; see witness.go.

// maxWitnesses bounds the requests of one check. Each is of another topic, because objects tend to be lost by topic.
const maxWitnesses = 8

var errNoDirectory = fmt.Errorf("the store lacks the directory %s, which the cluster's earlier uploads have left (%w); "+
	"if the store is meant to be a new one, create that directory, or else %w", objects.LocalDirectory, env.ErrObjectMissing, errWrongStore)

// evidence is what the metadata says about the uploads that the right store has had.
type evidence struct {
	witnesses     []*catalog.Segment
	hasHadUploads bool
	unread        error // of the first partition of the metadata topic that is unavailable
}

// distrust spares the partitions of a broker with the wrong store a search each.
type distrust struct {
	err   error
	until time.Duration // on the monotonic clock
}

// provenWitnesses spares the partitions of a broker with the right store a search each. They still ask the store.
type provenWitnesses struct {
	segments []*catalog.Segment // the store has had one of them
	until    time.Duration      // on the monotonic clock
}

// checkStore fails if the cluster has uploads, and the store has none of those that it looks for.
func (m *Manager) checkStore(done func(error)) {
	if m.distrust.err != nil && m.env.Monotonic() < m.distrust.until {
		done(m.distrust.err)
		return
	}
	if m.env.Monotonic() >= m.proven.until {
		m.searchWitnesses(done)
		return
	}
	m.findAny(m.proven.segments, func(err error) {
		if !errors.Is(err, errWrongStore) && !errors.Is(err, errOutdated) {
			done(err)
			return
		}
		m.proven = provenWitnesses{}
		m.searchWitnesses(done)
	})
}

// searchWitnesses reads the whole metadata topic, unless it finds enough witnesses earlier.
func (m *Manager) searchWitnesses(done func(error)) {
	e := new(evidence)
	note := func(err error) {
		if err == nil && len(e.witnesses) > 0 {
			m.proven = provenWitnesses{e.witnesses, m.env.Monotonic() + m.options.Load().maxBackoff}
		}
		if errors.Is(err, errWrongStore) {
			m.distrust = distrust{err, m.env.Monotonic() + m.options.Load().maxBackoff}
			m.recheck(e.witnesses)
		}
		done(err)
	}
	m.collectEvidence(0, e, func() {
		switch {
		case len(e.witnesses) > 0:
			m.findAny(e.witnesses, note)
		case e.hasHadUploads && m.layout == objects.Local{}:
			m.findDirectory(note)
		default:
			done(e.unread)
		}
	})
}

// recheck has the partitions whose witnesses are missing raise their own condition, which names their offsets.
func (m *Manager) recheck(missing []*catalog.Segment) {
	for _, p := range m.partitions {
		if slices.ContainsFunc(missing, func(s *catalog.Segment) bool { return s.TopicID == p.id.TopicID }) {
			p.verdicts.hasChecked = false
		}
	}
}

// collectEvidence reads the partitions of the metadata topic from index on, until it has enough witnesses.
func (m *Manager) collectEvidence(index int32, e *evidence, done func()) {
	if len(e.witnesses) == maxWitnesses || int(index) == m.metadata.Options.Partitions {
		done()
		return
	}
	m.syncWhole(index, func(shard *metalog.Shard, err error) {
		e.unread = cmp.Or(e.unread, err)
		if err == nil {
			m.addEvidence(e, shard)
		}
		m.collectEvidence(index+1, e, done)
	})
}

// syncWhole reads the segments of all partitions in a shard. Those of other brokers' replicas stay until the next Trim.
func (m *Manager) syncWhole(index int32, done func(*metalog.Shard, error)) {
	shard := m.metadata.Shard(index)
	m.wholeShards[index]++
	shard.Sync(func(err error) {
		m.wholeShards[index]--
		done(shard, err)
	})
}

// addEvidence takes no witness from a topic that does not exist, because nobody could give that one up.
func (m *Manager) addEvidence(e *evidence, shard *metalog.Shard) {
	for _, id := range slices.SortedFunc(maps.Keys(shard.Catalog), catalog.PartitionID.Compare) {
		newest := newestUpload(shard.Catalog[id])
		e.hasHadUploads = e.hasHadUploads || newest != nil || shard.Catalog[id].DeletedTo > 0
		hasTopic := slices.ContainsFunc(e.witnesses, func(s *catalog.Segment) bool { return s.TopicID == id.TopicID })
		if newest != nil && !hasTopic && len(e.witnesses) < maxWitnesses && m.img.Topics.ByID(id.TopicID) != nil {
			e.witnesses = append(e.witnesses, newest)
		}
	}
}

func newestUpload(p *catalog.Partition) *catalog.Segment {
	for _, s := range slices.Backward(p.Segments) {
		if s.State == catalog.CopyFinished {
			return s
		}
	}
	return nil
}

// findDirectory serves a cluster whose uploads are all deleted. Their directory outlives them, and a bare mount point lacks it.
func (m *Manager) findDirectory(done func(error)) {
	m.store.List("", func(names []string, err error) {
		if err == nil && !slices.Contains(names, objects.LocalDirectory) {
			err = errNoDirectory
		}
		m.onQueue(done)(err)
	})
}

// findAny succeeds if the store has one of the witnesses, of which there is at least one. Otherwise it has the error of the first.
func (m *Manager) findAny(witnesses []*catalog.Segment, done func(error)) {
	m.find(witnesses[0], func(err error) {
		if !errors.Is(err, env.ErrObjectMissing) || len(witnesses) == 1 {
			done(err)
			return
		}
		m.findAny(witnesses[1:], orElse(err, done))
	})
}

// orElse returns the callback of a second check. If that finds the wrong store too, done gets the first one's error.
func orElse(first error, done func(error)) func(error) {
	return func(err error) {
		if errors.Is(err, errWrongStore) {
			err = first
		}
		done(err)
	}
}

// find reads one byte of an upload, because a policy that was made for Kafka's plugins may not allow listings.
func (m *Manager) find(s *catalog.Segment, done func(error)) {
	key := m.layout.Keys(s)[0]
	m.unwatchedStore.ReadAt(key, make([]byte, 1), 0, m.onQueue(func(err error) {
		if errors.Is(err, env.ErrObjectArchived) || errors.Is(err, env.ErrObjectShort) {
			err = nil // it exists
		}
		m.health.observe(Fetch, err)
		if errors.Is(err, env.ErrObjectMissing) {
			m.confirmMissing(missingSegment{s, key}, done)
			return
		}
		done(err)
	}))
}

// confirmMissing rules out that retention has just deleted the segment. A deletion is committed before it begins.
func (m *Manager) confirmMissing(s missingSegment, done func(error)) {
	m.syncWhole(s.MetadataPartition(m.metadata.Options.Partitions), func(shard *metalog.Shard, err error) {
		if err != nil {
			done(err)
			return
		}
		if current := shard.Catalog.Partition(*s.PartitionID).Current(s.Segment); current == nil || current.State != catalog.CopyFinished {
			done(errOutdated)
			return
		}
		done(s)
	})
}
