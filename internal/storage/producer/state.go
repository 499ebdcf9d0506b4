package producer

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/record"
)

// Origin is Kafka's AppendOrigin: the source of a batch.
type Origin int8

// The sources of a leader's appends.
const (
	FromClient Origin = iota
	FromCoordinator
)

// batchesKept is how many of a producer's latest batches are remembered to detect duplicates.
const batchesKept = 5

// Batch is Kafka's BatchMetadata: the position of a producer's batch in the log.
type Batch struct {
	lastSequence int32
	offsetDelta  int32
	LastOffset   int64
	Timestamp    int64
}

func (b Batch) firstSequence() int32 {
	return record.DecrementSequence(b.lastSequence, b.offsetDelta)
}

// FirstOffset returns the batch's base offset.
func (b Batch) FirstOffset() int64 { return b.LastOffset - int64(b.offsetDelta) }

// Entry is Kafka's ProducerStateEntry: the state of one producer. It has 64 bytes.
type Entry struct {
	ID               int64
	Epoch            int16
	BatchCount       int8 // the number of valid batches in earlier and last
	CoordinatorEpoch int32
	lastTimestamp    int64
	TxnStart         int64 // the first offset of the open transaction, or -1
	last             Batch
	// earlier is oldest first. It is nil until it is needed: many producers write one batch, and a
	// snapshot keeps only one.
	earlier *[batchesKept - 1]Batch
}

// LastSequence returns the producer's last sequence in its epoch, or record.NoSequence.
func (e *Entry) LastSequence() int32 {
	if e.BatchCount == 0 {
		return record.NoSequence
	}
	return e.last.lastSequence
}

// LastOffset returns the offset of the producer's last record in its epoch, or -1.
func (e *Entry) LastOffset() int64 {
	if e.BatchCount == 0 {
		return -1
	}
	return e.last.LastOffset
}

func (e *Entry) add(b Batch) {
	if e.BatchCount == batchesKept {
		copy(e.earlier[:], e.earlier[1:])
		e.BatchCount--
	}
	if e.BatchCount > 0 {
		if e.earlier == nil {
			e.earlier = new([batchesKept - 1]Batch)
		}
		e.earlier[e.BatchCount-1] = e.last
	}
	e.last = b
	e.BatchCount++
}

// setEpoch switches to an epoch. A new epoch restarts the sequences.
func (e *Entry) setEpoch(epoch int16) {
	if e.Epoch != epoch {
		e.Epoch, e.BatchCount = epoch, 0
	}
}

// EndedTxn is a transaction whose marker is in the log.
type EndedTxn struct {
	ProducerID          int64
	FirstOffset, Marker int64
	Aborted             bool
}

// State is Kafka's ProducerStateManager: a log's idempotent producers and transactions. The log's
// lock guards it.
type State struct {
	Expiry  time.Duration
	Entries map[int64]*Entry
	// openTxns holds the entries with an open transaction, in the order of their first offsets.
	openTxns []*Entry
	// Ended holds the transactions whose markers are in the log but not yet below the high
	// watermark, in the order of their markers.
	Ended []EndedTxn
	// verifying holds, by producer id, the verifications of transactions that have not written to
	// this partition yet.
	verifying map[int64]*Verification
	// refusedFirst holds the sequences that CheckFirst has refused, until the producers retry.
	refusedFirst map[firstAttempt]int32

	// Ledger, which may be nil, accounts for the memory of Entries and verifying.
	Ledger         *Ledger
	lastAdmittedID int64 // the producer that Admit accepted last, or -1
	lastRefusalMs  int64 // when this log last refused a producer for lack of memory, or 0
	peak           int   // the largest size of Entries since it was allocated

	// lastKnownRefusalMs is like lastRefusalMs, but counts only the refusals of producers that
	// another log of this broker already knew.
	lastKnownRefusalMs int64
}

// NewState returns an empty state.
func NewState(expiry time.Duration) *State { return &State{Expiry: expiry, lastAdmittedID: -1} }

// Check validates a batch that the leader is about to append. marker is the batch's transaction
// marker, if it is one. If the batch is a duplicate, Check returns the original batch and true. An
// unknown producer may start at any sequence number. A known producer must continue its sequence,
// or start at 0 in a new epoch.
//
// Errors: INVALID_PRODUCER_EPOCH, OUT_OF_ORDER_SEQUENCE_NUMBER, INVALID_TXN_STATE,
// TRANSACTION_COORDINATOR_FENCED.
func (s *State) Check(b record.Batch, o AppendOptions, marker *record.EndTxn) (original Batch, isDuplicate bool, err error) {
	if !b.HasProducerID() {
		return original, false, nil
	}
	e := s.Entries[b.ProducerID()]
	switch {
	case e == nil:
		return original, false, s.checkVerified(b, o)
	case marker != nil:
		return original, false, e.checkMarker(b.ProducerEpoch(), *marker, o.TransactionVersion)
	case b.IsControl():
		return original, false, nil
	}
	if o.Origin == FromClient {
		if original, found := e.findDuplicate(b); found {
			return original, true, nil
		}
	}
	return original, false, cmp.Or(s.checkVerified(b, o), e.checkData(b, o.Origin))
}

func (e *Entry) checkData(b record.Batch, origin Origin) error {
	if b.ProducerEpoch() < e.Epoch {
		return e.staleEpochError(b.ProducerEpoch())
	}
	if origin == FromClient {
		if err := e.checkSequence(b); err != nil {
			return err
		}
	}
	if e.TxnStart >= 0 && !b.IsTransactional() {
		return fmt.Errorf("producer %d sent a non-transactional batch inside the transaction that began at offset %d: %w",
			e.ID, e.TxnStart, kerr.InvalidTxnState)
	}
	return nil
}

func (e *Entry) staleEpochError(epoch int16) error {
	return fmt.Errorf("producer %d sent epoch %d, but the partition has seen epoch %d: %w",
		e.ID, epoch, e.Epoch, kerr.InvalidProducerEpoch)
}

// checkMarker validates a transaction marker. From transaction version 2 on, the coordinator bumps
// the producer's epoch for each marker, so a marker must have a higher epoch than the open
// transaction. The same epoch is allowed if no transaction is open, which makes the marker a retry,
// or if the epoch cannot go any higher (KIP-890, KIP-1228).
func (e *Entry) checkMarker(epoch int16, m record.EndTxn, transactionVersion int16) error {
	sameEpochAllowed := transactionVersion < 2 || e.TxnStart < 0 || epoch == math.MaxInt16
	if epoch < e.Epoch || epoch == e.Epoch && !sameEpochAllowed {
		return e.staleEpochError(epoch)
	}
	if m.CoordinatorEpoch < e.CoordinatorEpoch {
		return fmt.Errorf("the marker for producer %d has coordinator epoch %d, but the partition has seen epoch %d: %w",
			e.ID, m.CoordinatorEpoch, e.CoordinatorEpoch, kerr.TransactionCoordinatorFenced)
	}
	return nil
}

// findDuplicate looks for a remembered batch with the same epoch and sequences.
func (e *Entry) findDuplicate(b record.Batch) (Batch, bool) {
	if b.ProducerEpoch() != e.Epoch {
		return Batch{}, false
	}
	first, last := b.BaseSequence(), b.LastSequence()
	for i := range e.BatchCount {
		remembered := e.last
		if i < e.BatchCount-1 {
			remembered = e.earlier[i]
		}
		if remembered.lastSequence == last && remembered.firstSequence() == first {
			return remembered, true
		}
	}
	return Batch{}, false
}

func (e *Entry) checkSequence(b record.Batch) error {
	first := b.BaseSequence()
	if b.ProducerEpoch() != e.Epoch {
		if first == 0 {
			return nil
		}
		return fmt.Errorf("producer %d started epoch %d (after %d) at sequence %d instead of 0: %w",
			e.ID, b.ProducerEpoch(), e.Epoch, first, kerr.OutOfOrderSequenceNumber)
	}
	// The batch must continue the sequence, which wraps around from math.MaxInt32 to 0.
	if last := e.LastSequence(); int64(first) != int64(last)+1 && (first != 0 || last != math.MaxInt32) {
		return fmt.Errorf("producer %d sent sequence %d after sequence %d: %w", e.ID, first, last, kerr.OutOfOrderSequenceNumber)
	}
	return nil
}

// Update applies a batch that has been appended. marker is its transaction marker, if any.
func (s *State) Update(b record.Batch, marker *record.EndTxn) {
	if !b.HasProducerID() || b.IsControl() && marker == nil {
		return // a control batch has no marker if compaction has emptied it
	}
	if b.IsTransactional() {
		s.endVerification(b)
	}
	if s.Entries == nil {
		s.Entries = map[int64]*Entry{}
	}
	e := s.Entries[b.ProducerID()]
	if e == nil {
		e = &Entry{ID: b.ProducerID(), Epoch: b.ProducerEpoch(), CoordinatorEpoch: -1, TxnStart: -1}
		s.Entries[e.ID] = e
		s.Ledger.add(e.ID, e.ID == s.lastAdmittedID)
	}
	if marker != nil {
		s.endTxn(e, b, *marker)
	} else {
		e.setEpoch(b.ProducerEpoch())
		if e.BatchCount > 0 && e.earlier == nil {
			s.Ledger.addEarlierBatches()
		}
		e.add(Batch{b.LastSequence(), b.LastOffsetDelta(), b.LastOffset(), b.MaxTimestamp()})
		if b.IsTransactional() && e.TxnStart < 0 {
			e.TxnStart = b.BaseOffset()
			s.openTxns = append(s.openTxns, e)
		}
	}
	e.lastTimestamp = b.MaxTimestamp()
}

// endTxn applies a transaction marker.
func (s *State) endTxn(e *Entry, b record.Batch, m record.EndTxn) {
	e.setEpoch(b.ProducerEpoch())
	e.CoordinatorEpoch = m.CoordinatorEpoch
	if e.TxnStart < 0 {
		return
	}
	s.Ended = append(s.Ended, EndedTxn{e.ID, e.TxnStart, b.LastOffset(), !m.Commit})
	s.closeTxn(e)
}

// closeTxn removes a producer's transaction from the open ones.
func (s *State) closeTxn(e *Entry) {
	if i := slices.Index(s.openTxns, e); i >= 0 {
		s.openTxns = slices.Delete(s.openTxns, i, i+1)
	}
	e.TxnStart = -1
}

// StableAfter returns the last stable offset just after the marker of t. t must be the transaction
// that has ended most recently.
func (s *State) StableAfter(t EndedTxn) int64 {
	if len(s.openTxns) > 0 {
		return s.openTxns[0].TxnStart
	}
	return t.Marker + 1
}

// FirstUndecided returns the first offset of the earliest transaction that is open or whose marker
// is not committed yet, and false if there is none.
func (s *State) FirstUndecided() (int64, bool) {
	first := int64(math.MaxInt64)
	if len(s.openTxns) > 0 {
		first = s.openTxns[0].TxnStart
	}
	for _, t := range s.Ended {
		first = min(first, t.FirstOffset)
	}
	return first, first != math.MaxInt64
}

// OnHighWatermark drops the ended transactions whose markers are now committed.
func (s *State) OnHighWatermark(hw int64) {
	s.Ended = slices.DeleteFunc(s.Ended, func(t EndedTxn) bool { return t.Marker < hw })
}

// Expire drops the producers that have been idle for Expiry and have no open transaction.
func (s *State) Expire(nowMs int64) {
	s.expireVerifications(nowMs)
	peak := max(s.peak, len(s.Entries))
	for id, e := range s.Entries {
		if s.expired(e, nowMs) {
			delete(s.Entries, id)
			s.Ledger.removeEntry(e)
		}
	}
	s.Entries, s.peak = shrinkMap(s.Entries, peak)
}

func (s *State) expired(e *Entry, nowMs int64) bool {
	return e.TxnStart < 0 && nowMs-e.lastTimestamp >= s.Expiry.Milliseconds()
}

// Reset drops all state.
func (s *State) Reset() {
	s.uncharge()
	s.Entries, s.openTxns, s.Ended, s.verifying = nil, nil, nil, nil
}

// MarkerOf returns the transaction marker in a control batch, or nil for any other batch.
func MarkerOf(b record.Batch) (*record.EndTxn, error) {
	if !b.IsControl() || !b.HasProducerID() {
		return nil, nil
	}
	var r record.Record
	it := b.Iter(nil)
	if !it.Next(&r) {
		return nil, it.Err()
	}
	m, ok, err := r.EndTxn()
	if err != nil || !ok {
		return nil, err
	}
	return &m, nil
}

// AppendOptions controls the validation of a leader's append.
type AppendOptions struct {
	Origin Origin
	// ProduceVersion is the version of the Produce request, or 0 for a coordinator.
	ProduceVersion int16
	// TransactionVersion comes from WriteTxnMarkers, and applies to markers.
	TransactionVersion int16
	// DeferFlush makes the append skip the fsync that flush.messages may require. The caller must
	// then check Log.NeedsFlush and call Log.GroupFlush.
	DeferFlush bool
	// Verification is the result of StartVerification for a transactional batch, or nil to skip
	// verification.
	Verification *Verification
}
