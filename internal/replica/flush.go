package replica

import (
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
)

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
	entry *AppendEntry
	log   Log
}

// flush settles the fsyncs that the request's appends owe. Any of its partitions may change leaders
// meanwhile, also one that owes nothing.
func (a *Append) flush() {
	a.m.flushEach(len(a.owed), func(i int) { a.owed[i].entry.failIf(diskError(a.owed[i].log.GroupFlush())) })
	for i := range a.Entries {
		if e := &a.Entries[i]; e.Err == nil {
			e.failIf(e.Partition.flushed(e.leaderEpoch))
		}
	}
	clear(a.owed)
	a.owed = a.owed[:0]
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
		if log := x.p.Log(); log == nil { // offline, perhaps because the fsync failed
			f.withhold(x, errNotFollowing)
		} else if log.NeedsFlush() {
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
			f.withhold(owing[i], err)
		}
	}
}

// withhold keeps a partition out of the next request, even if replica.fetch.backoff.ms is 0.
func (f *fetcher) withhold(x *followed, err error) {
	f.failed(x, err)
	x.until += time.Millisecond
}
