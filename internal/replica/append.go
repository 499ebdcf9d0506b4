package replica

import (
	"errors"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/replica/purgatory"
	"github.com/ottla-io/ottla/internal/storage"
)

// The acks values of a Produce request.
const (
	AcksNone   int16 = 0  // no response
	AcksLeader int16 = 1  // respond once the leader has the records
	AcksAll    int16 = -1 // respond once every replica in the ISR has them
)

// Append is one produce operation: the batches, their results and, with AcksAll, the wait for the
// followers (Kafka's DelayedProduce). Get one from NewAppend and return it with Release.
type Append struct {
	Acks    int16
	Timeout time.Duration
	Options AppendOptions
	Entries []AppendEntry

	m              *Manager
	done           func(*Append)
	waiter         purgatory.Waiter
	pendingFlushes []owedFlush // see flush.go
	waiting        int         // entries that are not complete yet
}

// AppendEntry holds the batches for one partition, and their result.
type AppendEntry struct {
	Partition *Partition // may be nil if the caller has set Err
	// Records holds one or more whole batches. Append changes their headers in place, and does not
	// use them after it returns.
	Records []byte
	// Verification accompanies a transactional batch.
	Verification *storage.Verification

	Err  error      // wraps a *kerr.Error
	Info AppendInfo // all -1 if nothing was appended
	// LogStart is the log start offset after the append. After some errors it is -1, as in Kafka.
	LogStart int64

	complete    bool  // committed or failed
	leaderEpoch int32 // of the append
}

var appendPool = sync.Pool{New: func() any { return new(Append) }}

// NewAppend returns an empty append.
func (m *Manager) NewAppend() *Append {
	a := appendPool.Get().(*Append)
	a.m = m
	return a
}

// Release returns a to the pool.
func (a *Append) Release() {
	clear(a.Entries)
	a.Entries = a.Entries[:0]
	a.Acks, a.Timeout, a.Options = 0, 0, AppendOptions{}
	a.m, a.done, a.waiting = nil, nil, 0
	appendPool.Put(a)
}

// Append appends each entry to its partition as the leader, and calls done, which must release a.
// With AcksAll, done waits until the whole ISR has the records or the timeout passes. The records
// are in the page cache, not on disk: durability comes from replication, or from the flush configs.
//
// Errors by entry: NOT_LEADER_OR_FOLLOWER, KAFKA_STORAGE_ERROR and those of Log.AppendAsLeader.
// With AcksAll also NOT_ENOUGH_REPLICAS, where nothing was appended, and
// NOT_ENOUGH_REPLICAS_AFTER_APPEND and REQUEST_TIMED_OUT, where the records were appended but may
// not be committed.
func (m *Manager) Append(a *Append, done func(*Append)) {
	a.done = done
	var buffer [16]*Partition
	appended := buffer[:0]
	for i := range a.Entries {
		e := &a.Entries[i]
		if e.Err != nil {
			e.Info, e.LogStart = nothingAppended, -1
			continue
		}
		e.Partition.append(a, e)
		if e.Err == nil {
			appended = append(appended, e.Partition)
		}
	}
	if len(a.pendingFlushes) > 0 {
		wakeAll(appended...)
		a.flush()
	}
	for i := range a.Entries {
		e := &a.Entries[i]
		e.complete = e.Err != nil || a.Acks != AcksAll
		if e.complete {
			continue
		}
		e.complete, e.Err = e.Partition.checkCommitted(e.Info.LastOffset + 1)
		if !e.complete {
			a.waiting++
		}
	}
	if a.waiting == 0 {
		done(a)
	} else {
		a.wait()
	}
	wakeAll(appended...)
}

func (a *Append) wait() {
	a.waiter.Watch(len(a.Entries), func(i int) *purgatory.WatchList {
		if a.Entries[i].complete {
			return nil
		}
		return &a.Entries[i].Partition.produces
	})
	a.m.purgatory.Wait(&a.waiter, a, a.m.env.Monotonic()+max(a.Timeout, 0))
}

// TryComplete implements purgatory.Operation.
func (a *Append) TryComplete(i int) bool {
	e := &a.Entries[i]
	if e.complete {
		return a.waiting == 0
	}
	e.complete, e.Err = e.Partition.checkCommitted(e.Info.LastOffset + 1)
	if e.complete {
		a.waiting--
	}
	return a.waiting == 0
}

// OnComplete implements purgatory.Operation.
func (a *Append) OnComplete(timedOut bool) {
	for i := range a.Entries {
		if e := &a.Entries[i]; timedOut && !e.complete {
			e.Err = kerr.RequestTimedOut
		}
	}
	a.done(a)
}

// append writes an entry to the log.
func (p *Partition) append(a *Append, e *AppendEntry) {
	e.Info, e.LogStart = nothingAppended, -1
	p.traffic.ProduceRequests.Add(1)
	p.mu.RLock()
	defer p.mu.RUnlock()
	switch {
	case p.deleted:
		e.Err = p.m.notHostedError(p.Topic, p.Index)
		return
	case p.log == nil:
		e.Err = kerr.KafkaStorageError
		return
	case !p.isLeader:
		e.Err = kerr.NotLeaderOrFollower
		return
	case a.Acks == AcksAll && len(p.state.ISR) < p.effectiveMinISR():
		p.reject(e, kerr.NotEnoughReplicas)
		return
	}
	options := a.Options
	options.Verification, options.DeferFlush = e.Verification, true
	info, err := p.log.AppendAsLeader(e.Records, p.state.LeaderEpoch, options)
	if err != nil {
		p.reject(e, diskError(err))
		return
	}
	p.m.Traffic.MessagesIn.Add(info.LastOffset - info.BaseOffset + 1)
	p.m.Traffic.BytesIn.Add(int64(len(e.Records)))
	p.traffic.MessagesIn.Add(info.LastOffset - info.BaseOffset + 1)
	p.traffic.BytesIn.Add(int64(len(e.Records)))
	e.Info, e.LogStart, e.leaderEpoch = info, p.log.StartOffset(), p.state.LeaderEpoch
	if p.log.NeedsFlush() { // also after a duplicate, whose original may still wait for its fsync
		a.pendingFlushes = append(a.pendingFlushes, owedFlush{e, p.log})
		return
	}
	p.advanceHighWatermark()
}

var nothingAppended = AppendInfo{BaseOffset: -1, LastOffset: -1, AppendTime: -1}

// reject records why nothing was appended. As in Kafka, only an unexpected error counts as a failed
// request and reports the log start offset.
func (p *Partition) reject(e *AppendEntry, err error) {
	e.Err = err
	for _, expected := range []error{
		kerr.MessageTooLarge, kerr.RecordListTooLarge, kerr.CorruptMessage, kerr.KafkaStorageError, kerr.NotLeaderOrFollower,
	} {
		if errors.Is(err, expected) {
			return
		}
	}
	e.LogStart = p.log.StartOffset()
	p.m.Traffic.FailedProduceRequests.Add(1)
	p.traffic.FailedProduceRequests.Add(1)
}
