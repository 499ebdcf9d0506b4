package replica

import "github.com/ottla-io/ottla/internal/kerr"

// Under flush.messages, a replica confirms records only after an fsync. The partitions of one request
// are fsynced side by side, and the leader's fsync runs while the followers fetch.

// flushesAtOnce is how many fsyncs of one request run at the same time.
const flushesAtOnce = 16

func (m *Manager) flushEach(n int, flush func(i int)) {
	if n == 1 {
		flush(0)
	} else {
		m.env.Each("flush", flushesAtOnce, n, flush)
	}
}

// owedFlush is an append that must be fsynced before it is acknowledged.
type owedFlush struct {
	entry       *AppendEntry
	log         Log
	leaderEpoch int32
}

// flush settles the fsyncs that the request's appends owe.
func (a *Append) flush() {
	a.m.flushEach(len(a.owed), func(i int) { a.owed[i].entry.Err = diskError(a.owed[i].log.GroupFlush()) })
	for _, o := range a.owed {
		if e := o.entry; e.Err == nil {
			e.Err = e.Partition.flushed(o.leaderEpoch)
		}
		if e := o.entry; e.Err != nil {
			e.Info, e.LogStart = nothingAppended, -1
		}
	}
	clear(a.owed)
	a.owed = a.owed[:0]
}

// flushed completes an append. In another leader epoch its records may have been truncated.
func (p *Partition) flushed(leaderEpoch int32) error {
	p.mu.RLock()
	defer p.mu.RUnlock()
	if !p.leader || p.state.LeaderEpoch != leaderEpoch {
		return kerr.NotLeaderOrFollower
	}
	p.advance()
	return nil
}

// flush runs before a request, whose fetch offsets confirm everything below them.
func (f *fetcher) flush() {
	var owing []*followed
	var logs []Log
	for _, x := range f.pending {
		if log := x.p.Log(); log != nil && log.OwesFlush() {
			owing, logs = append(owing, x), append(logs, log)
		}
	}
	if len(logs) == 0 {
		return
	}
	errs := make([]error, len(logs))
	f.m.flushEach(len(logs), func(i int) { errs[i] = logs[i].GroupFlush() })
	for i, err := range errs {
		if err != nil {
			f.failed(owing[i], err)
		}
	}
}
