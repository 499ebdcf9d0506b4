package txn

import (
	"strings"

	"github.com/ottla-io/ottla/internal/coordinator"
)

// Summary is a transactional id in a listing.
type Summary struct {
	ID, State  string
	ProducerID int64
	StartMs    int64 // of the current or the last transaction
}

// Open reports whether a transaction has begun and is not complete.
func (s Summary) Open() bool { return s.State == "Ongoing" || strings.HasPrefix(s.State, "Prepare") }

// Summaries lists the transactional ids of the active shards, in no order.
func (s *Service) Summaries(done func([]Summary)) {
	coordinator.Survey(s.runtime, func(sh *shard) []Summary {
		list := make([]Summary, 0, sh.transactions.count())
		for id, t := range sh.transactions.all() {
			list = append(list, Summary{id, t.status.String(), t.producer.ID, t.startMs})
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
