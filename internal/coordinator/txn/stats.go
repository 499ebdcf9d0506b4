package txn

import (
	"math"
	"strings"

	"github.com/ottla-io/ottla/internal/coordinator"
)

// Summary is a transactional id in a listing.
type Summary struct {
	ID, State      string
	ProducerID     int64
	StartMs        int64 // of the current or the last transaction
	ProducerEpoch  int16
	TimeoutMs      int32
	PartitionCount int
}

// Open reports whether a transaction has begun and is not complete.
func (s Summary) Open() bool { return s.State == "Ongoing" || strings.HasPrefix(s.State, "Prepare") }

// Summaries lists the transactional ids of the active shards, in no order.
func (s *Service) Summaries(done func([]Summary)) {
	coordinator.Survey(s.runtime, func(sh *shard) []Summary {
		list := make([]Summary, 0, sh.transactions.count())
		for id, t := range sh.transactions.all() {
			list = append(list, Summary{id, t.status.String(), t.producer.ID, t.startMs, t.producer.Epoch, t.timeoutMs, len(t.partitions)})
		}
		return list
	}, done)
}

// OpenTransaction is a transaction that has begun and is not complete. TimeoutMs is 0 if it never times out.
type OpenTransaction struct {
	ID                string
	ProducerID, AgeMs int64
	TimeoutMs         int32
}

// OpenOf lists the open transactions of some producer ids.
func (s *Service) OpenOf(producers map[int64]bool, done func([]OpenTransaction)) {
	coordinator.Survey(s.runtime, func(sh *shard) (list []OpenTransaction) {
		for id, t := range sh.transactions.open() {
			open := OpenTransaction{id, t.producer.ID, sh.rt.Now().UnixMilli() - t.startMs, t.timeoutMs}
			if t.timeoutMs == math.MaxInt32 {
				open.TimeoutMs = 0
			}
			if producers[open.ProducerID] {
				list = append(list, open)
			}
		}
		return list
	}, done)
}

// Census counts the transactional ids of a shard.
type Census struct {
	IDs, Open int
	OldestMs  int64 // the age of the oldest open transaction, or 0
}

// Censuses describes each active shard. It visits only the open transactions.
func (s *Service) Censuses(done func([]Census)) {
	coordinator.Survey(s.runtime, func(sh *shard) []Census {
		c := Census{IDs: sh.transactions.count()}
		nowMs := sh.rt.Now().UnixMilli()
		for _, t := range sh.transactions.open() {
			c.Open++
			if t.startMs > 0 {
				c.OldestMs = max(c.OldestMs, nowMs-t.startMs)
			}
		}
		return []Census{c}
	}, done)
}

// Stats counts the coordinator's shards.
func (s *Service) Stats() coordinator.Stats { return s.runtime.Stats() }
