package flow

import (
	"sync"
	"sync/atomic"
)

// Budgets bound the bytes in flight of all the streams that a broker leads.
type Budgets struct {
	followerLimit, totalLimit int64
	total                     atomic.Int64

	mu        sync.Mutex
	followers map[int32]*followerBudget
}

// followerBudget is shared by the streams to one follower.
type followerBudget struct {
	all     *Budgets
	id      int32
	streams int // guarded by all.mu
	bytes   atomic.Int64
}

// NewBudgets returns budgets with a limit in bytes for all streams, and one for those to each follower.
func NewBudgets(totalLimit, followerLimit int64) *Budgets {
	return &Budgets{totalLimit: totalLimit, followerLimit: followerLimit, followers: map[int32]*followerBudget{}}
}

// NewWindow returns the window of a new stream to a follower. The stream must close it.
func (b *Budgets) NewWindow(follower int32) *Window {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.followers[follower] == nil {
		b.followers[follower] = &followerBudget{all: b, id: follower}
	}
	b.followers[follower].streams++
	return &Window{budget: b.followers[follower], size: initialSize}
}

// Stats returns the number of open windows, and the record bytes that they have in flight.
func (b *Budgets) Stats() (streams int, bytesInFlight int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, f := range b.followers {
		streams += f.streams
	}
	return streams, b.total.Load()
}

func (b *followerBudget) release() {
	b.all.mu.Lock()
	defer b.all.mu.Unlock()
	if b.streams--; b.streams == 0 {
		delete(b.all.followers, b.id)
	}
}

func (b *followerBudget) add(bytes int64) {
	b.bytes.Add(bytes)
	b.all.total.Add(bytes)
}

func (b *followerBudget) hasSpace() bool {
	return b.bytes.Load() < b.all.followerLimit && b.all.total.Load() < b.all.totalLimit
}
