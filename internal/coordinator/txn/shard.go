package txn

import (
	"cmp"
	"errors"
	"fmt"
	"iter"
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/limits/budget"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
)

// shard is the transactional ids of one partition. Its methods run on the partition's queue.
type shard struct {
	svc          *Service
	rt           *coordinator.Shard
	transactions table
	completions  map[string]*completion // one for each transaction that is ending

	abortTimer, expiryTimer *coordinator.Timer
}

func (s *Service) newShard(rt *coordinator.Shard) *shard {
	sh := &shard{svc: s, rt: rt, transactions: newTable(), completions: make(map[string]*completion)}
	sh.abortTimer = rt.NewTimer("abort timed out transactions", sh.abortTimedOut)
	sh.expiryTimer = rt.NewTimer("expire transactional ids", sh.expireIDs)
	return sh
}

// Replay implements coordinator.State.
func (s *shard) Replay(offset, _ int64, _ int16, key, value []byte) error {
	var k protocol.TransactionLogKey
	recordType, fields, err := coordinator.SplitKey(key)
	if err != nil {
		return err
	}
	if recordType != k.RecordKey() {
		s.rt.Logger().Warn("Ignoring a record of an unknown type", "recordType", recordType)
		return nil
	}
	if err := k.Decode(fields, 0); err != nil {
		return err
	}
	err = s.transactions.replay(offset, k.TransactionalId, value)
	if errors.Is(err, wire.ErrUnsupportedVersion) {
		s.rt.Logger().Warn("Forgot a transactional id whose state a later release has written; its producer must start again, "+
			"and ottla transactions find-hanging shows what it has left open", "transactionalId", k.TransactionalId, "error", err)
		return nil
	}
	return err
}

// ReplayEndTxn implements coordinator.State. The topic has no transactional records.
func (s *shard) ReplayEndTxn(int64, int16, bool) error { return nil }

// Loaded finishes the transactions that an earlier coordinator decided.
func (s *shard) Loaded() {
	for _, id := range where(s.transactions.open(), func(t transaction) bool { return t.status.ending() }) {
		s.startCompletion(id)
	}
	s.abortTimer.Reset(s.svc.cfg.AbortInterval)
	s.expiryTimer.Reset(s.svc.cfg.ExpiryInterval)
}

// Unloaded fails the requests that wait for markers.
func (s *shard) Unloaded() {
	for _, id := range slices.Sorted(maps.Keys(s.completions)) {
		s.completions[id].releaseWaiting()
	}
}

// where lists the matching transactional ids, sorted.
func where(among iter.Seq2[string, transaction], match func(transaction) bool) []string {
	var ids []string
	for id, t := range among {
		if match(t) {
			ids = append(ids, id)
		}
	}
	slices.Sort(ids)
	return ids
}

// operation is a transition on its way through a shard.
type operation struct {
	id     string
	from   budget.Requester
	step   transition
	done   func(transaction, error)
	newID  int64
	waited bool // for the markers of the previous transaction
}

func (op *operation) fail(err error) { op.done(unused, err) }

func (s *shard) input(newID int64) input {
	return input{nowMs: s.rt.Now().UnixMilli(), level: s.svc.cluster.FeatureLevel("transaction.version"), newID: newID}
}

func (s *shard) run(op *operation) {
	t, ok := s.transactions.find(op.id)
	in := s.input(op.newID)
	next, result := op.step(t, in)
	if next != nil || errors.Is(result, errNeedsID) {
		if err := s.admit(op, t, ok, next); err != nil {
			op.fail(err)
			return
		}
	}
	switch {
	case errors.Is(result, errNeedsID):
		s.runWithNewID(op)
		return
	case t.status.ending() && errors.Is(result, kerr.ConcurrentTransactions) && !op.waited:
		s.completions[op.id].park(op)
		return
	case next != nil:
		if err := s.write(op.id, next, in); err != nil {
			op.fail(err)
			return
		}
		t = s.transactions.get(op.id)
	}
	s.whenSafe(s.durableEndFor(t, next != nil && ok, result), func(err error) { op.done(t, cmp.Or(err, result)) })
}

func (s *shard) runWithNewID(op *operation) {
	s.svc.cluster.NewProducerID(func(id int64, err *kerr.Error) {
		if err != nil {
			op.fail(err)
			return
		}
		op.newID = id
		s.svc.runtime.Do(s.rt.Partition(), "new producer id", func(sh *shard) { sh.run(op) }, op.fail)
	})
}

// write makes next the state of a transactional id.
func (s *shard) write(id string, next *transaction, in input) error {
	if err := s.rt.Apply([]coordinator.Record{{Key: recordKey(id), Value: next.encode(in.level)}}); err != nil {
		return err
	}
	t := s.transactions.get(id)
	if t.lastEpoch != next.lastEpoch {
		t.lastEpoch = next.lastEpoch
		s.transactions.put(id, t)
	}
	if t.status.ending() {
		s.startCompletion(id)
	}
	return nil
}

// abortTimedOut fences the producers whose transactions are open for longer than their timeout.
func (s *shard) abortTimedOut() {
	s.abortTimer.Reset(s.svc.cfg.AbortInterval)
	now := s.rt.Now().UnixMilli()
	abort := func(t transaction, in input) (*transaction, error) {
		if !t.timedOut(in.nowMs) { // it ended while a producer id was being allocated
			return nil, kerr.InvalidTxnState
		}
		return t.fence(in)
	}
	for _, id := range where(s.transactions.open(), func(t transaction) bool { return t.timedOut(now) }) {
		s.run(&operation{id: id, newID: -1, step: abort, done: func(t transaction, err error) {
			if err != nil {
				s.rt.Logger().Warn("Could not abort a transaction that timed out; the coordinator retries while it is open",
					"transactionalId", id, "retryAfter", s.svc.cfg.AbortInterval, "error", err)
				return
			}
			s.rt.Logger().Info("Aborted a transaction that timed out", "transactionalId", id)
			s.svc.cfg.Conditions.Refuse(condition.Refusal{
				Case:   condition.Case{Reason: condition.TransactionTimedOut, TransactionalID: id},
				Detail: fmt.Sprintf("its transaction.timeout.ms is %d", t.timeoutMs),
			})
		}})
	}
}

// expireIDs deletes the transactional ids that were idle for transactional.id.expiration.ms.
func (s *shard) expireIDs() {
	s.expiryTimer.Reset(s.svc.cfg.ExpiryInterval)
	limit := s.rt.ExpiryTime().Add(-s.svc.cfg.IDExpiration).UnixMilli()
	var tombstones []coordinator.Record
	for _, id := range where(s.transactions.all(), func(t transaction) bool { return (t.status == empty || t.status.complete()) && t.updateMs <= limit }) {
		tombstones = append(tombstones, coordinator.Record{Key: recordKey(id)})
	}
	if len(tombstones) == 0 {
		return
	}
	s.rt.WriteEach(tombstones, func(err error) {
		if err != nil {
			s.rt.Logger().Warn("Could not delete expired transactional ids", "error", err)
		}
	})
}
