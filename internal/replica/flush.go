package replica

import "github.com/ottla-io/ottla/internal/kerr"

// Under flush.messages, a replica confirms records only after an fsync. The partitions of one request
// are fsynced side by side, and the leader's fsync runs while the followers fetch.

// flushesAtOnce is how many fsyncs of one request run at the same time.
const flushesAtOnce = 16

// FlushEach calls flush(0) to flush(n-1), several at a time, and waits for them.
func (m *Manager) FlushEach(n int, flush func(i int)) {
	if n == 1 {
		flush(0)
	} else {
		m.env.Each("flush", flushesAtOnce, n, flush)
	}
}

// owedFlush is an append that must be fsynced before it is acknowledged.
type owedFlush struct {
	entry *AppendEntry
	log   Log
}

// flush settles the fsyncs that the request's appends owe. Any of its partitions may change leaders
// meanwhile, also one that owes nothing.
func (a *Append) flush() {
	a.m.FlushEach(len(a.pendingFlushes), func(i int) {
		a.pendingFlushes[i].entry.failIf(diskError(a.pendingFlushes[i].log.GroupFlush()))
	})
	for i := range a.Entries {
		if e := &a.Entries[i]; e.Err == nil {
			e.failIf(e.Partition.flushed(e.leaderEpoch))
		}
	}
	clear(a.pendingFlushes)
	a.pendingFlushes = a.pendingFlushes[:0]
}

func (e *AppendEntry) failIf(err error) {
	if err != nil {
		e.Err, e.Info, e.LogStart = err, nothingAppended, -1
	}
}

// flushed completes an append. In another leader epoch its records may have been truncated.
func (p *Partition) flushed(leaderEpoch int32) error {
	p.mu.RLock()
	defer p.mu.RUnlock()
	if !p.isLeader || p.state.LeaderEpoch != leaderEpoch {
		return kerr.NotLeaderOrFollower
	}
	p.advanceHighWatermark()
	return nil
}
