package replica

import (
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/storage"
)

// This file implements flush.messages for the leader. When that config calls for an fsync, a
// replica acknowledges records only after the fsync. The partitions of one request are fsynced in
// parallel, or at once in a journal, and the followers can fetch the records while that runs.

// FlushAll makes the logs durable, and calls failed for each one that it could not.
func (m *Manager) FlushAll(logs []Log, failed func(i int, err error)) {
	storage.GroupFlushAll(m.env, logs, failed)
}

// flushInBackground finishes an append after its fsyncs. The caller's connection reads its next requests
// meanwhile, whose records then share the next fsync instead of each waiting for its own.
func (a *Append) flushInBackground(appended []*Partition) {
	a.m.env.Go("flush", func() {
		a.flush()
		a.finish()
		wakeAll(appended...)
	})
}

// flush fsyncs the logs in pendingFlushes. It then checks every successful entry again, including
// the entries that needed no fsync, because any partition may have changed its leader while the
// fsyncs ran.
func (a *Append) flush() {
	a.m.FlushAll(a.pendingFlushes, func(i int, err error) { a.pendingEntries[i].failIf(diskError(err)) })
	for i := range a.Entries {
		if e := &a.Entries[i]; e.Err == nil {
			e.failIf(e.Partition.completeAfterFlush(e))
		}
	}
	clear(a.pendingFlushes)
	clear(a.pendingEntries)
	a.pendingFlushes, a.pendingEntries = a.pendingFlushes[:0], a.pendingEntries[:0]
}

// advanceOnceFlushed follows an append of a coordinator or a mirror, which waits for the high watermark and not for
// its fsync. That runs in the background, beside those of the followers and of other partitions. The caller holds mu,
// and this broker leads.
func (p *Partition) advanceOnceFlushed() {
	if !p.log.current.NeedsFlush() {
		p.advanceHighWatermark()
	} else if p.unflushedAppends.Add(1) == 1 {
		p.m.env.Go("flush", p.flushBehind)
	}
}

// flushBehind fsyncs the log until no append has come during the last fsync. A hung disk thus holds one job.
func (p *Partition) flushBehind() {
	for covered := p.unflushedAppends.Load(); covered > 0; covered = p.unflushedAppends.Add(-covered) {
		if log := p.Log(); log != nil {
			_ = log.GroupFlush() // on an error, the log takes its directory offline
		}
		p.advanceAndWake()
	}
}

// failIf fails the entry with err, unless err is nil.
func (e *AppendEntry) failIf(err error) {
	if err != nil {
		e.Err, e.Info, e.LogStart = err, nothingAppended, -1
	}
}

// completeAfterFlush advances the high watermark after the fsync of an entry. In a later leader epoch, the entry
// goes on as one of that epoch if this broker leads and still has its records: a reassignment starts an epoch
// without changing the leader. Otherwise it fails with NOT_LEADER_OR_FOLLOWER.
func (p *Partition) completeAfterFlush(e *AppendEntry) error {
	p.mu.RLock()
	defer p.mu.RUnlock()
	if !p.isLeader() {
		return kerr.NotLeaderOrFollower
	}
	p.advanceHighWatermark() // whatever becomes of the entry, since the high watermark may have waited for this fsync
	if p.state.LeaderEpoch != e.leaderEpoch {
		if epoch, end := p.log.current.EndOffsetForEpoch(e.leaderEpoch); epoch != e.leaderEpoch || end <= e.Info.LastOffset {
			return kerr.NotLeaderOrFollower
		}
		e.leaderEpoch = p.state.LeaderEpoch
	}
	return nil
}
