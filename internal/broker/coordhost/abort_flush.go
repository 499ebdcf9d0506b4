package coordhost

import (
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/replica"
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
	waiting map[*replica.Partition][]*abortWait
	queues  map[uuid.UUID]*flushQueue // by log directory
}

type flushQueue struct {
	partitions []*replica.Partition
	workers    int
}

// abortWait is a marker that waits until the records below end are durable.
type abortWait struct {
	end        int64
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
// after request.timeout.ms.
func (h *Host) FlushAbort(p *replica.Partition, done func(error)) {
	log := p.Log()
	if log == nil {
		done(kerr.KafkaStorageError)
		return
	}
	w := &abortWait{end: log.HighWatermark(), done: done}
	if log.DurableEnd() >= w.end {
		done(nil)
		return
	}
	w.timeout = h.env.AfterFunc(h.requestTimeout, func() {
		h.abortFlushes.forget(p, w)
		w.answer(kerr.RequestTimedOut)
	})
	if q := h.abortFlushes.add(p, p.DirectoryID(), w); q != nil {
		h.env.Go("fsync aborts", func() { h.abortFlushes.work(q) })
	}
}

// add queues a marker. It returns the directory's queue if the caller must start a worker for it.
func (f *abortFlushes) add(p *replica.Partition, directory uuid.UUID, w *abortWait) *flushQueue {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.waiting == nil {
		f.waiting = make(map[*replica.Partition][]*abortWait)
		f.queues = make(map[uuid.UUID]*flushQueue)
	}
	earlier, isScheduled := f.waiting[p]
	f.waiting[p] = append(earlier, w)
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
func (f *abortFlushes) forget(p *replica.Partition, w *abortWait) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if i := slices.Index(f.waiting[p], w); i >= 0 {
		f.waiting[p] = slices.Delete(f.waiting[p], i, i+1)
	}
}

// work fsyncs the partitions of a queue until it is empty.
func (f *abortFlushes) work(q *flushQueue) {
	for {
		p, waits := f.take(q)
		if p == nil {
			return
		}
		var end int64
		for _, w := range waits {
			end = max(end, w.end)
		}
		err := p.FlushTo(end)
		f.release(q, p)
		for _, w := range waits {
			w.timeout.Stop()
			w.answer(err)
		}
	}
}

// take returns the next partition and its markers. If there is none, the calling worker must end.
func (f *abortFlushes) take(q *flushQueue) (*replica.Partition, []*abortWait) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(q.partitions) == 0 {
		q.partitions = nil
		q.workers--
		return nil, nil
	}
	p := q.partitions[0]
	q.partitions = q.partitions[1:]
	waits := f.waiting[p]
	f.waiting[p] = nil
	return p, waits
}

// release queues a partition again if it has got more markers during its fsync.
func (f *abortFlushes) release(q *flushQueue, p *replica.Partition) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if len(f.waiting[p]) == 0 {
		delete(f.waiting, p)
	} else {
		q.partitions = append(q.partitions, p)
	}
}
