package purgatory

import (
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/structures/striped"
)

// shardCount does not depend on the number of cores, so that a simulation is the same on every machine.
const shardCount = 32

// shard holds some of a Purgatory's deadlines, in a heap with one timer.
type shard struct {
	owner *Purgatory

	mu   sync.Mutex
	heap []*Waiter // by deadline
	// The timer fires no later than the earliest deadline. When the operation with that deadline
	// completes early, the timer is not reset: one needless firing is cheaper than a reset for
	// every request.
	timer         env.Timer
	timerDeadline time.Duration

	_ striped.Padding
}

// shardOf picks a shard by the first list that w watches, so that operations on different partitions
// rarely share a lock.
func (p *Purgatory) shardOf(w *Waiter) *shard {
	for i := range w.watches {
		if l := w.watches[i].list; l != nil {
			if l.number.Load() == 0 {
				l.number.Store(p.lists.Add(1))
			}
			return &p.shards[l.number.Load()%shardCount]
		}
	}
	return &p.shards[0]
}

// armTimer makes sure that the timer fires by the earliest deadline. The caller holds s.mu.
func (s *shard) armTimer() {
	if len(s.heap) == 0 {
		return
	}
	earliestDeadline := s.heap[0].deadline
	if s.timer != nil {
		if s.timerDeadline <= earliestDeadline {
			return
		}
		s.timer.Stop()
	}
	s.timerDeadline = earliestDeadline
	s.timer = s.owner.env.AfterFunc(max(earliestDeadline-s.owner.env.Monotonic(), 0), s.expire)
}

// expire completes the operations whose deadline has passed.
func (s *shard) expire() {
	now := s.owner.env.Monotonic()
	pooled := wakeupPool.Get().(*[]wakeup)
	expired := (*pooled)[:0]
	s.mu.Lock()
	s.timer = nil
	for len(s.heap) > 0 && s.heap[0].deadline <= now {
		expired = append(expired, wakeup{Waiter: s.heap[0]})
		s.removeAt(0)
	}
	s.armTimer()
	s.mu.Unlock()
	for _, entry := range expired {
		w := entry.Waiter
		w.mu.Lock()
		// The operation may have completed meanwhile, and w may already hold another one.
		op := w.op
		if w.owner != s.owner || w.deadline > now {
			w.mu.Unlock()
			continue
		}
		s.owner.remove(w)
		w.mu.Unlock()
		op.OnComplete(true)
	}
	clear(expired)
	*pooled = expired
	wakeupPool.Put(pooled)
}

// The methods below implement a binary min-heap by deadline. Their callers hold s.mu.

func (s *shard) push(w *Waiter) {
	s.heap = append(s.heap, w)
	w.heapIndex = len(s.heap)
	s.up(len(s.heap) - 1)
}

func (s *shard) removeAt(i int) {
	last := len(s.heap) - 1
	s.heap[i].heapIndex = 0
	if i != last {
		s.heap[i] = s.heap[last]
		s.heap[i].heapIndex = i + 1
	}
	s.heap[last] = nil
	s.heap = s.heap[:last]
	if i != last {
		s.down(i)
		s.up(i)
	}
}

func (s *shard) swap(i, j int) {
	s.heap[i], s.heap[j] = s.heap[j], s.heap[i]
	s.heap[i].heapIndex, s.heap[j].heapIndex = i+1, j+1
}

func (s *shard) up(i int) {
	for i > 0 {
		parent := (i - 1) / 2
		if s.heap[parent].deadline <= s.heap[i].deadline {
			return
		}
		s.swap(i, parent)
		i = parent
	}
}

func (s *shard) down(i int) {
	for {
		least := i
		for child := 2*i + 1; child <= 2*i+2 && child < len(s.heap); child++ {
			if s.heap[child].deadline < s.heap[least].deadline {
				least = child
			}
		}
		if least == i {
			return
		}
		s.swap(i, least)
		i = least
	}
}
