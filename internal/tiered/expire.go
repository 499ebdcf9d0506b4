package tiered

import (
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/tiered/catalog"
)

// expire applies retention.ms and retention.bytes, and deletes one remote segment that is garbage.
// The log start offset moves first, so that no consumer is sent to a deleted object.
//
// This broker's settings and leadership may be stale. It therefore does only what is due both before
// and after the controller has confirmed them.
func (p *partition) expire(done func(error)) {
	log, epoch := p.leaderLog()
	if log == nil {
		done(errNotLeader)
		return
	}
	start, garbage := p.retainedFrom(log), p.nextGarbage(log, epoch)
	if start <= log.StartOffset() && garbage == nil {
		done(nil)
		return
	}
	p.expirer.schedule(0)
	sequence(done, p.m.confirm, func(done func(error)) { p.expireConfirmed(start, garbage, done) })
}

func (p *partition) expireConfirmed(start int64, s *catalog.Segment, done func(error)) {
	log, epoch := p.leaderLog()
	if log == nil {
		done(errNotLeader)
		return
	}
	due := s != nil && s == p.nextGarbage(log, epoch)
	if err := p.advanceStart(min(start, p.retainedFrom(log))); err != nil || !due {
		done(err)
		return
	}
	p.m.deleteSegment(s, func(err error) {
		if err == nil {
			p.counters.delete.add(s.Size)
		}
		done(err)
	})
}

// retainedFrom returns the log start offset that the topic's total retention calls for.
func (p *partition) retainedFrom(log *storage.Log) int64 {
	cfg, start := log.Config(), log.StartOffset()
	spans := p.view.Load().spans.After(start)
	switch {
	case cfg.Tier == nil || !cfg.Delete || log.Copied() < 0:
		return start
	case cfg.Tier.CopyDisabled && len(p.catalog().Segments) == 0: // else local retention waits forever
		return log.LocalStartOffset()
	case len(spans) == 0:
		return start
	}
	_, sealed, active := log.SizeFrom(spans[len(spans)-1].To)
	total := sealed + active
	for _, s := range spans {
		total += s.Bytes()
	}
	for _, s := range spans {
		total -= s.Bytes()
		tooOld := cfg.RetentionMs >= 0 && p.m.nowMs()-s.MaxTimestamp > cfg.RetentionMs
		tooLarge := cfg.RetentionBytes >= 0 && total >= cfg.RetentionBytes
		if !tooOld && !tooLarge || s.To > log.HighWatermark() {
			break
		}
		start = s.To
	}
	return start
}

// nextGarbage returns the first segment that no replica needs, or nil. An unfinished upload may
// still be committed, so it is garbage only once finished segments hold the same records.
func (p *partition) nextGarbage(log *storage.Log, leaderEpoch int32) *catalog.Segment {
	extent, tiered := log.Extent(), log.Config().Tier != nil
	if tiered == p.disabled { // the log has newer settings than this queue
		return nil
	}
	lineage := lineageOf(extent)
	finished := p.catalog().Spans(lineage, true)
	for _, s := range p.catalog().Segments {
		switch {
		case s.State == catalog.DeleteStarted:
			return s
		case s.Epochs[len(s.Epochs)-1].Epoch > leaderEpoch, p.upload != nil && p.upload.ID == s.ID:
		case p.disabled, s.Next <= extent.Start:
			return s
		case s.State == catalog.CopyStarted && lineage.SharedTo(s) == s.Next && finished.Reach(max(s.Base, extent.Start)) >= s.Next:
			return s
		}
	}
	return nil
}

// deleteSegment removes a segment's objects between DELETE_SEGMENT_STARTED and _FINISHED.
func (m *Manager) deleteSegment(s *catalog.Segment, done func(error)) {
	steps := []step{
		m.update(s, catalog.DeleteStarted),
		func(done func(error)) { each(m.layout.Keys(s), m.store.Delete, m.onQueue(done)) },
		m.update(s, catalog.DeleteFinished),
	}
	if s.State == catalog.DeleteStarted {
		steps = steps[1:]
	}
	sequence(func(err error) {
		if err == nil {
			m.env.Logger().Info("Deleted a remote segment", "partition", s.PartitionID, "baseOffset", s.Base, "bytes", s.Size, "id", s.ID)
		}
		done(err)
	}, steps...)
}

// sweepIntervals is the number of task intervals between two listings of a partition's objects.
const sweepIntervals = 120

// sweep removes the objects that a deposed leader wrote after its upload had been deleted.
func (p *partition) sweep(done func(error)) {
	now, abandoned := p.m.env.Monotonic(), p.catalog().Abandoned
	if len(abandoned) == 0 || now < p.nextSweep {
		done(nil)
		return
	}
	orphans := map[string]bool{}
	for _, s := range abandoned {
		for _, key := range p.m.layout.Keys(s) {
			orphans[key] = true
		}
	}
	p.m.deleteListed(p.id, func(key string) bool { return orphans[key] }, func(err error) {
		if err == nil {
			p.nextSweep = now + sweepIntervals*min(p.m.options.Load().interval, time.Hour)
		}
		done(err)
	})
}

// deleteListed deletes the objects of a partition that match. match runs off the queue.
func (m *Manager) deleteListed(id catalog.PartitionID, match func(key string) bool, done func(error)) {
	done = m.onQueue(done)
	m.store.List(m.layout.Prefix(id), func(keys []string, err error) {
		if err != nil {
			done(err)
			return
		}
		each(slices.DeleteFunc(keys, func(key string) bool { return !match(key) }), m.store.Delete, done)
	})
}
