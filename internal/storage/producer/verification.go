package producer

import (
	"fmt"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/record"
)

// Verification protects the first write of a transaction to a partition (KIP-890). The leader calls
// StartVerification, asks the transaction coordinator whether the partition belongs to the
// transaction, and then appends the batch together with the Verification. A marker that arrives
// between those steps invalidates the Verification, and the append fails. Otherwise the late batch
// would open a transaction that no coordinator would ever end.
type Verification struct {
	epoch          int16
	lowestSequence int32 // the lowest sequence of the waiting batches; no later batch may be written first
	bumpsEpoch     bool  // the producer uses transaction version 2, which bumps the epoch for each transaction
	startedMs      int64
}

// alreadyOpen is the Verification for a producer whose transaction is already open in this
// partition. The coordinator need not be asked. The append fails if the transaction has ended by
// then.
var alreadyOpen = new(Verification)

// Needed reports whether the transaction coordinator has to be asked.
func (v *Verification) Needed() bool { return v != alreadyOpen }

// inTransaction reports whether a producer has an open transaction in the given epoch. It fails if
// that epoch is outdated.
func (s *State) inTransaction(producerID int64, epoch int16) (bool, error) {
	e := s.Entries[producerID]
	if e != nil && epoch < e.Epoch {
		return false, e.staleEpochError(epoch)
	}
	return e != nil && e.Epoch == epoch && e.TxnStart >= 0, nil
}

// checkVerified refuses a batch that would open a transaction although its Verification has been
// invalidated, or although an earlier batch of that transaction is still missing.
func (s *State) checkVerified(b record.Batch, o AppendOptions) error {
	v, id := o.Verification, b.ProducerID()
	if v == nil {
		return nil
	}
	if open, err := s.inTransaction(id, b.ProducerEpoch()); open || err != nil {
		return err
	}
	if s.verifying[id] != v {
		return fmt.Errorf("the transaction of producer %d ended before its batch arrived: %w", id, kerr.InvalidTxnState)
	}
	e := s.Entries[id]
	startsAtZero := v.bumpsEpoch && (e == nil || e.BatchCount == 0)
	if first := b.BaseSequence(); o.Origin == FromClient && (first > v.lowestSequence || startsAtZero && first != 0) {
		return fmt.Errorf("sequence %d of producer %d is not the first of its transaction: %w",
			first, id, kerr.OutOfOrderSequenceNumber)
	}
	return nil
}

// endVerification drops the producer's Verification when a transactional batch is appended: a data
// batch completes it, and a marker invalidates it. The exception is a marker of transaction version
// 2 with the Verification's own epoch. Such a marker ends the previous transaction and already
// carries the next one's epoch, so the Verification belongs to the next transaction and stays.
func (s *State) endVerification(b record.Batch) {
	v := s.verifying[b.ProducerID()]
	if v == nil || b.IsControl() && v.bumpsEpoch && v.epoch == b.ProducerEpoch() {
		return
	}
	delete(s.verifying, b.ProducerID())
	s.Ledger.remove(b.ProducerID())
}

// expireVerifications drops the verifications that have not been followed by a write within Expiry.
func (s *State) expireVerifications(nowMs int64) {
	for id, v := range s.verifying {
		if nowMs-v.startedMs >= s.Expiry.Milliseconds() {
			delete(s.verifying, id)
			s.Ledger.remove(id)
		}
	}
}

// StartVerification returns the Verification that the append of a transactional batch must pass in
// AppendOptions.
// Errors: INVALID_PRODUCER_EPOCH, ErrMemoryLimit.
func (s *State) StartVerification(
	producerID int64, epoch int16, sequence int32, bumpsEpoch bool, nowMs int64,
) (*Verification, error) {
	if open, err := s.inTransaction(producerID, epoch); open || err != nil {
		return alreadyOpen, err
	}
	v := s.verifying[producerID]
	switch {
	case v == nil:
		if s.Entries[producerID] == nil {
			if err := s.admitUnknown(producerID, sequence, nowMs); err != nil {
				return nil, err
			}
		}
		s.Ledger.add(producerID, true /* admitted */)
		v = &Verification{epoch, sequence, bumpsEpoch, nowMs}
		if s.verifying == nil {
			s.verifying = make(map[int64]*Verification)
		}
		s.verifying[producerID] = v
	case epoch > v.epoch || epoch == v.epoch && sequence < v.lowestSequence:
		v.epoch, v.lowestSequence, v.bumpsEpoch = epoch, sequence, bumpsEpoch
	}
	return v, nil
}
