package storage

import (
	"math"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/storage/producer"
)

// producerState is what the log knows of idempotent producers and transactions. It is written under Log.mu.
type producerState struct {
	state     *producer.State
	snapshots []int64 // offsets of the producer snapshots on disk, ascending
	// snapshotOffset is the offset of the snapshot that state was last loaded from or written to, or -1.
	snapshotOffset int64
	// unsyncedSnapshots are those of rolls since the last flush, and those that the previous process may not have synced.
	unsyncedSnapshots []int64
	// firstUnstableOffset is the start of the first transaction that is open or whose marker is not
	// yet below the high watermark. It is math.MaxInt64 if there is none.
	firstUnstableOffset atomic.Int64
	hasUnreplicatedTxns atomic.Bool // some transaction's marker is not yet below the high watermark
}

// updateFirstUnstable publishes the producer state's first unstable offset to readers. mu is held.
func (l *Log) updateFirstUnstable() {
	first, ok := l.producers.state.FirstUndecided()
	if !ok {
		first = math.MaxInt64
	}
	l.producers.firstUnstableOffset.Store(first)
	l.producers.hasUnreplicatedTxns.Store(len(l.producers.state.Ended) > 0)
}

// Producers returns the log's idempotent producers, sorted by id.
func (l *Log) Producers() []Producer {
	l.mu.Lock()
	all := l.producers.state.Unsorted()
	l.mu.Unlock()
	return producer.SortByID(all) // appends do not wait for this
}

// OpenTransactions returns the producers that have an open transaction, the oldest transaction
// first. Its cost does not depend on the other producers.
func (l *Log) OpenTransactions() []Producer {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.producers.state.InTransactions()
}

// ProducerIdleFor returns how long ago a producer's last record has arrived, at least. It returns 0 if that is unknown.
func (l *Log) ProducerIdleFor(id int64) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	e := l.producers.state.Entries[id]
	if e == nil || e.LastOffset() < 0 {
		return 0
	}
	return l.arrivals.agesAt(e.LastOffset(), l.currentMark(), l.env.Now().UnixMilli()).Stored
}

// ExpireProducers drops the producers that have been idle for producer.id.expiration.ms.
func (l *Log) ExpireProducers(nowMs int64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.producers.state.Expiry = l.cfg.Load().ProducerExpiry
	l.producers.state.Expire(nowMs)
}
