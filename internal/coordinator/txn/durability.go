package txn

import (
	"errors"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/record"
)

// This file says which records of the coordinator must be on its disk before anybody acts on them, so that
// what was aborted stays aborted through a power cut. docs/design/7-transactions.md has the stories.
//
// A log loses only its tail, so the fsync of a record also covers all earlier ones. That is why CompleteAbort
// needs none: the next transaction writes to no partition before its Ongoing is durable.

// durableEndFor returns the offset below which the log must be durable before a request gets its result, or 0.
// t is the state after the request, and isChanged says that the request has changed a known transactional id.
func (s *shard) durableEndFor(t transaction, isChanged bool, result error) int64 {
	switch {
	case t.status == ongoing && result == nil:
		// Otherwise the coordinator could forget a partition that has records, and never abort them. Or it
		// could take them for those of the previous transaction, and commit them.
		return t.recordEnd
	case t.status == prepareAbort && !errors.Is(result, kerr.ConcurrentTransactions):
		// Otherwise the transaction could be ongoing again, and be committed. A request to retry promises nothing.
		return t.recordEnd
	case t.status == empty && isChanged:
		// Otherwise a fenced producer could go on, or two producers could get one epoch and share a transaction.
		return s.rt.WrittenEnd()
	}
	return 0
}

// AbortRestsOn reports whether a batch of any topic has a record of the kinds that durableEndFor waits for, so that
// followers can fsync it too. What it cannot read counts as such a record.
func AbortRestsOn(topic string, batch record.Batch) bool {
	if topic != StateTopic {
		return false
	}
	var r record.Record
	records := batch.Iter(nil)
	for records.Next(&r) {
		if r.Value == nil {
			continue
		}
		t, err := decodeTransaction(r.Value)
		if err != nil || t.status == ongoing || t.status == prepareAbort || t.status == empty {
			return true
		}
	}
	return records.Err() != nil
}

// whenSafe calls done when all records are committed, and those below durableEnd are on this broker's disk.
func (s *shard) whenSafe(durableEnd int64, done func(error)) {
	if durableEnd == 0 {
		s.rt.WhenCommitted(done)
		return
	}
	s.rt.StartFsync(durableEnd)
	s.rt.WhenCommitted(func(err error) {
		if err != nil {
			done(err)
			return
		}
		s.rt.WhenDurable(durableEnd, done)
	})
}
