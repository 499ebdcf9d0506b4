package producer

import (
	"fmt"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/record"
)

// Verification guards the first write of a transaction to a partition (KIP-890). The leader starts
// one, asks the transaction coordinator, and presents it with the batch. A marker that arrives in
// between invalidates it, so a late write cannot open a transaction that nobody will end.
type Verification struct {
	epoch          int16
	lowestSequence int32 // of the batches awaiting verification; the first write must not skip it
	bumpsEpoch     bool  // transaction version 2
	startedMs      int64
}

// alreadyOpen stands for a transaction that needs no verification, as long as it stays open.
var alreadyOpen = new(Verification)

// Needed reports whether the transaction coordinator has to be asked.
func (v *Verification) Needed() bool { return v != alreadyOpen }

func (p *State) inTransaction(producerID int64, epoch int16) (bool, error) {
	e := p.Entries[producerID]
	if e != nil && epoch < e.Epoch {
		return false, e.staleEpochError(epoch)
	}
	return e != nil && e.Epoch == epoch && e.TxnStart >= 0, nil
}

// checkVerified refuses a batch that would open a transaction with an invalidated verification.
func (p *State) checkVerified(b record.Batch, o AppendOptions) error {
	v, id := o.Verification, b.ProducerID()
	if v == nil {
		return nil
	}
	if open, err := p.inTransaction(id, b.ProducerEpoch()); open || err != nil {
		return err
	}
	if p.verifying[id] != v {
		return fmt.Errorf("the transaction of producer %d ended before its batch arrived: %w", id, kerr.InvalidTxnState)
	}
	e := p.Entries[id]
	startsAtZero := v.bumpsEpoch && (e == nil || e.Kept == 0)
	if first := b.BaseSequence(); o.Origin == FromClient && (first > v.lowestSequence || startsAtZero && first != 0) {
		return fmt.Errorf("sequence %d of producer %d is not the first of its transaction: %w",
			first, id, kerr.OutOfOrderSequenceNumber)
	}
	return nil
}

// endVerification drops the verification that a transactional batch completes or invalidates. In
// transaction version 2 a marker has the epoch of the next transaction, whose verification must
// stay.
func (p *State) endVerification(b record.Batch) {
	v := p.verifying[b.ProducerID()]
	if v == nil || b.IsControl() && v.bumpsEpoch && v.epoch == b.ProducerEpoch() {
		return
	}
	delete(p.verifying, b.ProducerID())
	p.Ledger.remove(b.ProducerID())
}

// expireVerifications drops verifications that no write followed.
func (p *State) expireVerifications(nowMs int64) {
	for id, v := range p.verifying {
		if nowMs-v.startedMs >= p.Expiry.Milliseconds() {
			delete(p.verifying, id)
			p.Ledger.remove(id)
		}
	}
}

// StartVerification returns the guard that a transactional batch must present in AppendOptions.
// Errors: INVALID_PRODUCER_EPOCH, ErrMemoryLimit.
func (p *State) StartVerification(
	producerID int64, epoch int16, sequence int32, bumpsEpoch bool, nowMs int64,
) (*Verification, error) {
	if open, err := p.inTransaction(producerID, epoch); open || err != nil {
		return alreadyOpen, err
	}
	v := p.verifying[producerID]
	switch {
	case v == nil:
		if p.Entries[producerID] == nil {
			if err := p.admit(producerID, sequence, nowMs); err != nil {
				return nil, err
			}
		}
		p.Ledger.add(producerID, true)
		v = &Verification{epoch, sequence, bumpsEpoch, nowMs}
		if p.verifying == nil {
			p.verifying = make(map[int64]*Verification)
		}
		p.verifying[producerID] = v
	case epoch > v.epoch || epoch == v.epoch && sequence < v.lowestSequence:
		v.epoch, v.lowestSequence, v.bumpsEpoch = epoch, sequence, bumpsEpoch
	}
	return v, nil
}
