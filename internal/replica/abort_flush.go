package replica

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage/producer"
	"github.com/ottla-io/ottla/internal/uuid"
)

// maxAbortFlushes bounds the partitions of one log directory that are fsynced for aborts at the same time.
// A directory runs at least 64 fsyncs at once, so those that commits and producers need still find room.
const maxAbortFlushes = 32

// abortFlushes fsyncs the partitions that have got an abort marker. All markers that wait for a partition
// share its next fsync. Each log directory has its own queue, so a hung disk holds up no other.
type abortFlushes struct {
	mu sync.Mutex
	// waiting has a key for each partition that is queued or being fsynced.
	waiting map[*Partition]pendingFlush
	queues  map[uuid.UUID]*flushQueue // by log directory
}

// pendingFlush is the next fsync of a partition.
type pendingFlush struct {
	end   int64        // the records below it must become durable; 0 if no fsync is wanted
	waits []*abortWait // a follower has none
}

type flushQueue struct {
	partitions []*Partition
	workers    int
}

// abortWait is a marker that waits for an fsync on the leader.
type abortWait struct {
	done       func(error)
	timeout    env.Timer
	isAnswered atomic.Bool
}

func (w *abortWait) answer(err error) {
	wasAnswered := w.isAnswered.Swap(true)
	if !wasAnswered {
		w.done(err)
	}
}

// FlushAbort calls done once the committed records of a partition, which include an abort marker, are on this
// broker's disk. If a power cut took that marker, the producer's next commit would commit the aborted records.
//
// Errors, all of which coordinators retry: KAFKA_STORAGE_ERROR, NOT_LEADER_OR_FOLLOWER, and REQUEST_TIMED_OUT
// after timeout.
func (p *Partition) FlushAbort(timeout time.Duration, done func(error)) {
	log := p.Log()
	if log == nil {
		done(kerr.KafkaStorageError)
		return
	}
	end := log.HighWatermark()
	if log.DurableEnd() >= end {
		done(nil)
		return
	}
	w := &abortWait{done: done}
	w.timeout = p.m.env.AfterFunc(timeout, func() {
		p.m.abortFlushes.forget(p, w)
		w.answer(kerr.RequestTimedOut)
	})
	p.queueFlush(end, w)
}

// flushFetchedAborts starts a follower's fsync if its leader fsyncs one of the batches that it has just appended.
// The follower confirms them without waiting, because other producers' records would wait behind them.
func (p *Partition) flushFetchedAborts(log Log, batches []byte) {
	if log.NeedsFlush() { // the fetcher fsyncs them before it confirms them
		return
	}
	for len(batches) > 0 {
		batch := record.Batch(batches[:record.Batch(batches).Length()])
		if p.abortRestsOn(batch) {
			p.queueFlush(log.EndOffset())
			return
		}
		batches = batches[len(batch):]
	}
}

func (p *Partition) abortRestsOn(batch record.Batch) bool {
	if marker, _ := producer.MarkerOf(batch); marker != nil { // the append has checked it
		return !marker.Commit
	}
	return p.m.cfg.AbortRestsOn != nil && p.m.cfg.AbortRestsOn(p.Topic, batch)
}

func (p *Partition) queueFlush(end int64, waits ...*abortWait) {
	directory, _ := p.m.logs.DirectoryOf(TopicPartition{Topic: p.Topic, Partition: p.Index})
	if q := p.m.abortFlushes.add(p, directory, end, waits...); q != nil {
		p.m.env.Go("fsync aborts", func() { p.m.abortFlushes.work(q) })
	}
}

// add asks for an fsync of the records below end. It returns the directory's queue if the caller must start a worker for it.
func (f *abortFlushes) add(p *Partition, directory uuid.UUID, end int64, waits ...*abortWait) *flushQueue {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.waiting == nil {
		f.waiting = make(map[*Partition]pendingFlush)
		f.queues = make(map[uuid.UUID]*flushQueue)
	}
	earlier, isScheduled := f.waiting[p]
	f.waiting[p] = pendingFlush{end: max(earlier.end, end), waits: append(earlier.waits, waits...)}
	if isScheduled {
		return nil
	}
	if f.queues[directory] == nil {
		f.queues[directory] = new(flushQueue)
	}
	q := f.queues[directory]
	q.partitions = append(q.partitions, p)
	if q.workers == maxAbortFlushes {
		return nil
	}
	q.workers++
	return q
}

// forget drops a marker that has timed out, so that the retries do not pile up behind a hung disk.
func (f *abortFlushes) forget(p *Partition, w *abortWait) {
	f.mu.Lock()
	defer f.mu.Unlock()
	pending := f.waiting[p]
	if i := slices.Index(pending.waits, w); i >= 0 {
		pending.waits = slices.Delete(pending.waits, i, i+1)
		f.waiting[p] = pending
	}
}

// work fsyncs the partitions of a queue until it is empty.
func (f *abortFlushes) work(q *flushQueue) {
	for {
		p, pending := f.take(q)
		if p == nil {
			return
		}
		// Log.Flush, because it may have a whole segment to write, which must not count as a stall of the disk.
		err := p.flushTo(pending.end, Log.Flush)
		f.release(q, p)
		for _, w := range pending.waits {
			w.timeout.Stop()
			w.answer(err)
		}
	}
}

// take returns the next partition and its fsync. If there is none, the calling worker must end.
func (f *abortFlushes) take(q *flushQueue) (*Partition, pendingFlush) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(q.partitions) == 0 {
		q.partitions = nil
		q.workers--
		return nil, pendingFlush{}
	}
	p := q.partitions[0]
	q.partitions = q.partitions[1:]
	pending := f.waiting[p]
	f.waiting[p] = pendingFlush{}
	return p, pending
}

// release queues a partition again if it has got more markers during its fsync.
func (f *abortFlushes) release(q *flushQueue, p *Partition) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.waiting[p].end == 0 {
		delete(f.waiting, p)
	} else {
		q.partitions = append(q.partitions, p)
	}
}
