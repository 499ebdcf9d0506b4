package replica

import "github.com/ottla-io/ottla/internal/kerr"

// This file implements flush.messages for the leader. When that config calls for an fsync, a
// replica acknowledges records only after the fsync. The partitions of one request are fsynced in
// parallel, and the followers can fetch the records while the leader's fsync runs.

// maxParallelFlushes is how many fsyncs of one request run at the same time.
const maxParallelFlushes = 16

// FlushEach calls flush(0) to flush(n-1), several at a time, and waits for them.
func (m *Manager) FlushEach(n int, flush func(i int)) {
	if n == 1 {
		flush(0)
	} else {
		m.env.Each("flush", maxParallelFlushes, n, flush)
	}
}

// pendingFlush is an append that must be fsynced before it is acknowledged.
type pendingFlush struct {
	entry *AppendEntry
	log   Log
}

// flush fsyncs the logs in pendingFlushes. It then checks every successful entry again, including
// the entries that needed no fsync, because any partition may have changed its leader while the
// fsyncs ran.
func (a *Append) flush() {
	a.m.FlushEach(len(a.pendingFlushes), func(i int) {
		a.pendingFlushes[i].entry.failIf(diskError(a.pendingFlushes[i].log.GroupFlush()))
	})
	for i := range a.Entries {
		if e := &a.Entries[i]; e.Err == nil {
			e.failIf(e.Partition.completeAfterFlush(e.leaderEpoch))
		}
	}
	clear(a.pendingFlushes)
	a.pendingFlushes = a.pendingFlushes[:0]
}

// failIf fails the entry with err, unless err is nil.
func (e *AppendEntry) failIf(err error) {
	if err != nil {
		e.Err, e.Info, e.LogStart = err, nothingAppended, -1
	}
}

// completeAfterFlush advances the high watermark after the fsync of an append in leaderEpoch. It
// fails with NOT_LEADER_OR_FOLLOWER if the leader epoch has changed since the append, because the
// records may then have been truncated.
func (p *Partition) completeAfterFlush(leaderEpoch int32) error {
	p.mu.RLock()
	defer p.mu.RUnlock()
	if !p.isLeader || p.state.LeaderEpoch != leaderEpoch {
		return kerr.NotLeaderOrFollower
	}
	p.advanceHighWatermark()
	return nil
}
