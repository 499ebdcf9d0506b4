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

// Origin says who wrote a batch.
type Origin int8

// Who may write.
const (
	FromClient Origin = iota
	FromCoordinator
)

// Info is what a log knows of an idempotent producer.
type Info struct {
	ID               int64
	Epoch            int16
	LastSequence     int32
	LastTimestamp    int64 // ms
	CoordinatorEpoch int32
	TxnStart         int64 // -1: none
}

// batchesKept is how many of a producer's last batches are known, so that a client that sends them again is told where they are.
const batchesKept = 5

// Batch is where a batch of a producer is in the log.
type Batch struct {
	lastSequence int32
	offsetDelta  int32
	LastOffset   int64
	Timestamp    int64
}

func (b Batch) firstSequence() int32 {
	return record.DecrementSequence(b.lastSequence, b.offsetDelta)
}
func (b Batch) FirstOffset() int64 { return b.LastOffset - int64(b.offsetDelta) }

// Entry is the state of one producer.
type Entry struct {
	ID               int64
	Epoch            int16
	CoordinatorEpoch int32
	lastTimestamp    int64
	TxnStart         int64 // -1: no transaction
	Kept             int
	batches          [batchesKept]Batch // oldest first
}

func (e *Entry) LastSequence() int32 {
	if e.Kept == 0 {
		return record.NoSequence
	}
	return e.batches[e.Kept-1].lastSequence
}

// LastOffset returns the offset of the producer's last record in its epoch, or -1.
func (e *Entry) LastOffset() int64 {
	if e.Kept == 0 {
		return -1
	}
	return e.batches[e.Kept-1].LastOffset
}

func (e *Entry) add(b Batch) {
	if e.Kept == batchesKept {
		copy(e.batches[:], e.batches[1:])
		e.Kept--
	}
	e.batches[e.Kept] = b
	e.Kept++
}

// setEpoch begins an epoch; sequences begin anew with it.
func (e *Entry) setEpoch(epoch int16) {
	if e.Epoch != epoch {
		e.Epoch, e.Kept = epoch, 0
	}
}

// EndedTxn is a transaction whose marker is in the log.
type EndedTxn struct {
	ProducerID          int64
	FirstOffset, Marker int64
	Aborted             bool
}

// State is what a log knows of its idempotent producers and of transactions. The log's lock guards it.
type State struct {
	Expiry  time.Duration
	Entries map[int64]*Entry
	// open holds the first offsets of open transactions, ended those whose marker is not below the high watermark yet. Both rise.
	open  []int64
	Ended []EndedTxn
	// verifying holds the producers whose transaction is about to open here.
	verifying map[int64]*Verification

	// Ledger, which may be nil, is charged for Entries and verifying.
	Ledger    *Ledger
	admitted  int64 // the producer that Admit accepted last
	refusedMs int64 // when a producer last found no room; 0: never
	peak      int   // the largest size of Entries since it was made

	refusedKnownMs int64 // like refusedMs, for a producer that another log knows
}

func NewState(expiry time.Duration) *State { return &State{Expiry: expiry, admitted: -1} }

// Check says whether a leader may append a batch: one that is there already is returned, with ok true. marker is what the batch
// says if it is the end of a transaction. A producer that is not known may begin with any sequence, one that is known with the
// next, and a new epoch with 0. Errors: InvalidProducerEpoch, OutOfOrderSequenceNumber, InvalidTxnState,
// TransactionCoordinatorFenced.
func (p *State) Check(b record.Batch, o AppendOptions, marker *record.EndTxn) (dup Batch, ok bool, err error) {
	if !b.HasProducerID() {
		return dup, false, nil
	}
	e := p.Entries[b.ProducerID()]
	switch {
	case e == nil:
		return dup, false, p.checkVerified(b, o)
	case marker != nil:
		return dup, false, e.checkMarker(b.ProducerEpoch(), *marker, o.TransactionVersion)
	case b.IsControl():
		return dup, false, nil
	}
	if o.Origin == FromClient {
		if dup, ok := e.find(b); ok {
			return dup, true, nil
		}
	}
	return dup, false, cmp.Or(p.checkVerified(b, o), e.checkData(b, o.Origin))
}

func (e *Entry) checkData(b record.Batch, origin Origin) error {
	if b.ProducerEpoch() < e.Epoch {
		return e.oldEpoch(b.ProducerEpoch())
	}
	if origin == FromClient {
		if err := e.checkSequence(b); err != nil {
			return err
		}
	}
	if e.TxnStart >= 0 && !b.IsTransactional() {
		return fmt.Errorf("expected a transactional write of producer %d, whose transaction began at offset %d: %w", e.ID, e.TxnStart, kerr.InvalidTxnState)
	}
	return nil
}

func (e *Entry) oldEpoch(epoch int16) error {
	return fmt.Errorf("epoch %d of producer %d, whose last seen epoch is %d: %w", epoch, e.ID, e.Epoch, kerr.InvalidProducerEpoch)
}

// checkMarker judges the end of a transaction. From transaction version 2 on it has a newer epoch than the transaction; the same
// epoch is then a marker that is sent again, or an epoch that cannot grow (KIP-890, KIP-1228).
func (e *Entry) checkMarker(epoch int16, m record.EndTxn, transactionVersion int16) error {
	sameIsFine := transactionVersion < 2 || e.TxnStart < 0 || epoch == math.MaxInt16
	if epoch < e.Epoch || epoch == e.Epoch && !sameIsFine {
		return e.oldEpoch(epoch)
	}
	if m.CoordinatorEpoch < e.CoordinatorEpoch {
		return fmt.Errorf("marker for producer %d of a coordinator with epoch %d, the last seen epoch is %d: %w", e.ID, m.CoordinatorEpoch, e.CoordinatorEpoch, kerr.TransactionCoordinatorFenced)
	}
	return nil
}

// find looks for a batch of the same epoch and sequences.
func (e *Entry) find(b record.Batch) (Batch, bool) {
	if b.ProducerEpoch() != e.Epoch {
		return Batch{}, false
	}
	first, last := b.BaseSequence(), b.LastSequence()
	for _, k := range e.batches[:e.Kept] {
		if k.lastSequence == last && k.firstSequence() == first {
			return k, true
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
		return fmt.Errorf("sequence %d of producer %d begins its new epoch %d (it was %d): %w", first, e.ID, b.ProducerEpoch(), e.Epoch, kerr.OutOfOrderSequenceNumber)
	}
	if last := e.LastSequence(); int64(first) != int64(last)+1 && (first != 0 || last != math.MaxInt32) {
		return fmt.Errorf("sequence %d of producer %d follows %d: %w", first, e.ID, last, kerr.OutOfOrderSequenceNumber)
	}
	return nil
}

// Update takes note of a batch that is in the log now. marker is what the batch says if it is the end of a transaction.
func (p *State) Update(b record.Batch, marker *record.EndTxn) {
	if !b.HasProducerID() || b.IsControl() && marker == nil {
		return // the cleaner leaves control batches empty
	}
	if b.IsTransactional() {
		p.endVerification(b)
	}
	if p.Entries == nil {
		p.Entries = map[int64]*Entry{}
	}
	e := p.Entries[b.ProducerID()]
	if e == nil {
		e = &Entry{ID: b.ProducerID(), Epoch: b.ProducerEpoch(), CoordinatorEpoch: -1, TxnStart: -1}
		p.Entries[e.ID] = e
		p.Ledger.add(e.ID, e.ID == p.admitted)
	}
	if marker != nil {
		p.end(e, b, *marker)
	} else {
		e.setEpoch(b.ProducerEpoch())
		e.add(Batch{b.LastSequence(), b.LastOffsetDelta(), b.LastOffset(), b.MaxTimestamp()})
		if b.IsTransactional() && e.TxnStart < 0 {
			e.TxnStart = b.BaseOffset()
			p.open = append(p.open, e.TxnStart)
		}
	}
	e.lastTimestamp = b.MaxTimestamp()
}

// end closes a producer's transaction.
func (p *State) end(e *Entry, b record.Batch, m record.EndTxn) {
	e.setEpoch(b.ProducerEpoch())
	e.CoordinatorEpoch = m.CoordinatorEpoch
	if e.TxnStart < 0 {
		return
	}
	p.Ended = append(p.Ended, EndedTxn{e.ID, e.TxnStart, b.LastOffset(), !m.Commit})
	p.close(e)
}

// close takes a producer's transaction off the list of open ones.
func (p *State) close(e *Entry) {
	if i := slices.Index(p.open, e.TxnStart); i >= 0 {
		p.open = slices.Delete(p.open, i, i+1)
	}
	e.TxnStart = -1
}

// StableAfter is the last stable offset behind the marker of the transaction that was ended last.
func (p *State) StableAfter(t EndedTxn) int64 {
	if len(p.open) > 0 {
		return p.open[0]
	}
	return t.Marker + 1
}

// FirstUndecided is where the first transaction begins that is open, or whose end may still be lost.
func (p *State) FirstUndecided() (int64, bool) {
	first := int64(math.MaxInt64)
	if len(p.open) > 0 {
		first = p.open[0]
	}
	for _, t := range p.Ended {
		first = min(first, t.FirstOffset)
	}
	return first, first != math.MaxInt64
}

// OnHighWatermark decides the transactions whose markers are committed.
func (p *State) OnHighWatermark(hw int64) {
	p.Ended = slices.DeleteFunc(p.Ended, func(t EndedTxn) bool { return t.Marker < hw })
}

// All are the producers, by id.
func (p *State) All() []Info {
	out := make([]Info, 0, len(p.Entries))
	for _, e := range p.Entries {
		out = append(out, Info{e.ID, e.Epoch, e.LastSequence(), e.lastTimestamp, e.CoordinatorEpoch, e.TxnStart})
	}
	slices.SortFunc(out, func(a, b Info) int { return cmp.Compare(a.ID, b.ID) })
	return out
}

// Expire forgets producers that were silent for long and have no transaction open.
func (p *State) Expire(nowMs int64) {
	p.expireVerifications(nowMs)
	peak := max(p.peak, len(p.Entries))
	for id, e := range p.Entries {
		if p.expired(e, nowMs) {
			delete(p.Entries, id)
			p.Ledger.remove(id)
		}
	}
	p.Entries, p.peak = shrunk(p.Entries, peak)
}

func (p *State) expired(e *Entry, nowMs int64) bool {
	return e.TxnStart < 0 && nowMs-e.lastTimestamp >= p.Expiry.Milliseconds()
}

func (p *State) Reset() {
	p.uncharge()
	p.Entries, p.open, p.Ended, p.verifying = nil, nil, nil, nil
}

// MarkerOf reads the end of a transaction out of a control batch; nil if it is none.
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

// AppendOptions say how to check batches.
type AppendOptions struct {
	Origin Origin
	// ProduceVersion is the version of the request, for the rules that depend on it; 0 for coordinators.
	ProduceVersion int16
	// TransactionVersion is that of WriteTxnMarkers, for the end of a transaction.
	TransactionVersion int16
	// DeferFlush leaves flush.messages to the caller: see Log.OwesFlush and Log.GroupFlush.
	DeferFlush bool
	// Verification is what StartVerification gave for a transactional batch; nil: it is not verified.
	Verification *Verification
}
