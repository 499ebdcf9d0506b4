package replica

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/replica/purgatory"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/producer"
	"github.com/ottla-io/ottla/internal/storage/stall"
)

// The acks values of a Produce request.
const (
	AcksNone   int16 = 0  // no response
	AcksLeader int16 = 1  // respond once the leader has the records
	AcksAll    int16 = -1 // respond once every replica in the ISR has them
)

// Append is one produce operation: the batches, their results and, with AcksAll, the wait for the
// followers (Kafka's DelayedProduce). Get one from Manager.NewAppend, and give it back with
// Release.
type Append struct {
	Acks    int16
	Timeout time.Duration
	Options AppendOptions
	Entries []AppendEntry
	// OnAppended, if set, is called when the entries' Records are no longer needed, before any wait.
	// hasSlowFollower says that the append will wait for a follower that is behind; see slowLag.
	OnAppended func(hasSlowFollower bool)

	m                 *Manager
	done              func(*Append)
	waiter            purgatory.Waiter
	hasSlowFollower   bool           // see OnAppended
	pendingFlushes    []Log          // the logs that must be fsynced before the response
	pendingEntries    []*AppendEntry // the entry for each of those logs
	incompleteEntries int            // the number of entries that still wait for the high watermark
}

// AppendEntry holds the batches for one partition, and their result.
type AppendEntry struct {
	Partition *Partition // may be nil if the caller has set Err
	// Records holds one or more whole batches. Manager.Append changes their headers in place, and
	// sets Records to nil.
	Records []byte
	// Verification is set for a transactional batch. It is the result of checking with the
	// transaction coordinator that this partition belongs to the producer's transaction.
	Verification *storage.Verification

	Err  error      // wraps a *kerr.Error
	Info AppendInfo // its offsets and time are -1 if nothing was appended
	Size int        // the bytes of the records that the log has taken, or 0
	// LogStart is the log start offset after the append. After an error it is -1, except for the
	// unexpected errors that Partition.reject describes.
	LogStart int64

	complete    bool  // the entry has its final result: it is committed, or it has failed
	leaderEpoch int32 // the leader epoch in which the records were appended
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
	a.hasSlowFollower = false
	clear(a.Entries)
	a.Entries = a.Entries[:0]
	a.Acks, a.Timeout, a.Options, a.OnAppended = 0, 0, AppendOptions{}, nil
	a.m, a.done, a.incompleteEntries = nil, nil, 0
	appendPool.Put(a)
}

// Append appends each entry to its partition as the leader, and then calls done, which must release
// a. With AcksAll, the call of done is delayed until the whole ISR has the records or the timeout
// has passed; with AcksLeader, only during a handover. The records are then in the page cache and not
// necessarily on disk: durability comes from replication, unless flush.messages asks for an fsync.
//
// Each entry has its own error: NOT_LEADER_OR_FOLLOWER, KAFKA_STORAGE_ERROR or an error of
// Log.AppendAsLeader. AcksAll adds three more. After NOT_ENOUGH_REPLICAS, nothing was appended.
// After NOT_ENOUGH_REPLICAS_AFTER_APPEND and REQUEST_TIMED_OUT, the records are in the leader's log
// but may not be committed.
func (m *Manager) Append(a *Append, done func(*Append)) {
	a.done = done
	var buffer [16]*Partition
	appended := buffer[:0]
	for i := range a.Entries {
		e := &a.Entries[i]
		if e.Err != nil {
			e.Info, e.LogStart = nothingAppended, -1
		} else if e.Partition.append(a, e); e.Err == nil {
			appended = append(appended, e.Partition)
		}
		e.Records = nil
	}
	if a.OnAppended != nil {
		a.OnAppended(a.hasSlowFollower)
	}
	if len(a.pendingFlushes) > 0 {
		a.flushInBackground(slices.Clone(appended))
	} else {
		a.finish()
	}
	wakeAll(appended...)
}

// finish calls done, or waits in the purgatory, once the leader's log has the records and owes no fsync.
func (a *Append) finish() {
	for i := range a.Entries {
		e := &a.Entries[i]
		if e.complete = e.Err != nil; !e.complete {
			e.complete, e.Err = a.check(e)
		}
		if !e.complete {
			a.incompleteEntries++
			e.Partition.onWait()
		}
	}
	if a.incompleteEntries == 0 {
		a.done(a)
	} else {
		a.wait()
	}
}

// check reports whether an entry whose records were appended is complete, and with which error.
func (a *Append) check(e *AppendEntry) (complete bool, err error) {
	end := e.Info.LastOffset + 1
	if a.Acks == AcksAll {
		return e.Partition.checkCommitted(end)
	}
	return e.Partition.checkUnreplicated(a.Acks, e.leaderEpoch, end)
}

// wait puts the append into the purgatory, where it watches the partitions of its incomplete
// entries.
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
		return a.incompleteEntries == 0
	}
	e.complete, e.Err = a.check(e)
	if e.complete {
		a.incompleteEntries--
	}
	return a.incompleteEntries == 0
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

// append writes one entry to the partition's log, and stores the result in the entry.
func (p *Partition) append(a *Append, e *AppendEntry) {
	e.Info, e.LogStart = nothingAppended, -1
	p.traffic.ProduceRequests.Add(1)
	p.mu.RLock()
	defer p.mu.RUnlock()
	switch {
	case p.log.isStopped():
		e.Err = p.m.notHostedError(p.Topic, p.Index)
		return
	case !p.log.isOnline():
		e.Err = kerr.KafkaStorageError
		return
	case !p.isLeader():
		e.Err = kerr.NotLeaderOrFollower
		return
	case !p.admitAppend(a, e):
		return
	case a.Acks == AcksAll && p.isUnderMinISR():
		p.reject(e, kerr.NotEnoughReplicas)
		return
	case a.Acks != AcksNone && a.Options.Origin == producer.FromClient && !p.log.current.AdmitsAppend():
		p.reject(e, errDiskHung)
		return
	}
	options := a.Options
	options.Verification, options.DeferFlush = e.Verification, true
	info, err := p.log.current.AppendAsLeader(e.Records, p.state.LeaderEpoch, options)
	if err != nil {
		p.reject(e, diskError(err))
		return
	}
	p.countAppend(info.LastOffset-info.BaseOffset+1, int64(len(e.Records)))
	e.Size = len(e.Records)
	e.Info, e.LogStart, e.leaderEpoch = info, p.log.current.StartOffset(), p.state.LeaderEpoch
	p.onAppend(a.Acks == AcksAll)
	// If the log needs an fsync, the high watermark advances only after it. A duplicate batch waits
	// for the fsync as well, because the original batch may not have been fsynced yet.
	if p.log.current.NeedsFlush() {
		a.pendingFlushes, a.pendingEntries = append(a.pendingFlushes, p.log.current), append(a.pendingEntries, e)
		return
	}
	p.advanceHighWatermark()
}

// errDiskHung has the code that a full disk has, which every producer retries.
var errDiskHung = fmt.Errorf("the leader's disk hangs, and %d appends wait for it already: %w", stall.MaxAppends, kerr.NotEnoughReplicas)

var nothingAppended = AppendInfo{BaseOffset: -1, LastOffset: -1, AppendTime: -1}

// reject fails an entry for which nothing was appended. As in Kafka, the errors listed below are
// expected. Any other error also counts as a failed request in the metrics, and its response
// includes the log start offset.
func (p *Partition) reject(e *AppendEntry, err error) {
	e.Err = err
	for _, expected := range []error{
		kerr.MessageTooLarge, kerr.RecordListTooLarge, kerr.CorruptMessage, kerr.KafkaStorageError, kerr.NotLeaderOrFollower,
	} {
		if errors.Is(err, expected) {
			return
		}
	}
	e.LogStart = p.log.current.StartOffset()
	p.m.Traffic.FailedProduceRequests.Add(1)
	p.traffic.FailedProduceRequests.Add(1)
}
