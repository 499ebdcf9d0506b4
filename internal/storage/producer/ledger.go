package producer

import (
	"fmt"
	"maps"
	"sync"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/limits/budget"
)

// ErrMemoryLimit rejects a producer that is new to a partition when the broker has no memory for
// its state. It uses the code NOT_ENOUGH_REPLICAS, because all clients retry that error.
var ErrMemoryLimit = fmt.Errorf("the broker's producer state is at its memory limit: %w", kerr.NotEnoughReplicas)

const (
	// entryBytes is the memory for one producer in one partition: an Entry, its slot in the map,
	// and its share of Ledger.producers.
	entryBytes = 144
	// earlierBatchesBytes is the memory that a producer's second batch adds to that.
	earlierBatchesBytes = 96
	// orderWindowMs is how long after a producer's batch was refused its later batches may still be
	// in flight.
	orderWindowMs = 5000
)

// Ledger accounts for the memory of the producer state of all logs of a broker, and charges it to
// one budget. A nil Ledger imposes no limit.
type Ledger struct {
	budget *budget.Budget

	mu            sync.Mutex
	producers     map[int64]usage // by producer id
	peak          int             // the largest size of producers since it was allocated
	lastRefusalMs int64           // when any producer was last refused, or 0
}

// usage counts one producer's state across the logs of a broker.
type usage struct {
	count int32 // the number of its entries and verifications, in all logs together
	// refusalBeforeAddMs is Ledger.lastRefusalMs at the time when this producer was first added.
	// That refusal may have been of this producer. Any later refusal of a new producer was of
	// another one.
	refusalBeforeAddMs int64
}

// NewLedger returns a ledger without producers.
func NewLedger(b *budget.Budget) *Ledger { return &Ledger{budget: b, producers: map[int64]usage{}} }

// checkSpace reports whether the budget has space for another entry of a producer, and notes the
// time if it has not. The budget grants more to a producer that some other partition already knows
// than to a new one. checkSpace also returns the producer's current usage.
func (l *Ledger) checkSpace(id, nowMs int64) (u usage, ok bool) {
	if l == nil {
		return u, true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	standing := budget.New
	u = l.producers[id]
	if u.count > 0 {
		standing = budget.Established
	}
	ok = l.budget.Fits(standing, entryBytes)
	if !ok {
		l.lastRefusalMs = nowMs
	}
	return u, ok
}

// add charges one entry of a producer. admitted is true if the entry has passed checkSpace, and
// false for state that cannot be refused, such as that loaded from disk or replicated from the
// leader.
func (l *Ledger) add(id int64, admitted bool) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	u := l.producers[id]
	u.count++
	if u.count == 1 {
		u.refusalBeforeAddMs = l.lastRefusalMs
	}
	l.producers[id] = u
	if admitted {
		l.budget.Add(entryBytes)
	} else {
		l.budget.AddStored(entryBytes)
	}
}

// addEarlierBatches charges Entry.earlier. It cannot be refused, because the producer is known.
func (l *Ledger) addEarlierBatches() {
	if l != nil {
		l.budget.AddStored(earlierBatchesBytes)
	}
}

func (l *Ledger) removeEntry(e *Entry) {
	l.remove(e.ID)
	if l != nil && e.earlier != nil {
		l.budget.Add(-earlierBatchesBytes)
	}
}

// SnapshotBytes returns the memory that the producers in a snapshot file of a size are charged.
func SnapshotBytes(fileBytes int64) int64 { return fileBytes / producerSnapshotEntry * entryBytes }

func (l *Ledger) remove(id int64) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.peak = max(l.peak, len(l.producers))
	if u := l.producers[id]; u.count > 1 {
		u.count--
		l.producers[id] = u
	} else {
		delete(l.producers, id)
		l.producers, l.peak = shrinkMap(l.producers, l.peak)
	}
	l.budget.Add(-entryBytes)
}

// shrinkMap returns a smaller copy of m if m has less than a quarter of its peak size left, and
// otherwise m itself. A Go map never releases the memory of deleted entries.
func shrinkMap[V any](m map[int64]V, peak int) (_ map[int64]V, newPeak int) {
	if peak < 64 || len(m) > peak/4 {
		return m, peak
	}
	small := make(map[int64]V, len(m))
	maps.Copy(small, m)
	return small, len(m)
}

// admitUnknown decides whether a producer that this log does not know may write a batch with the
// given base sequence. It refuses the producer if the memory budget is used up.
//
// It also keeps a producer's batches in order. The log accepts any first sequence from an unknown
// producer, so if the first batch was refused and memory then became free, the second batch could
// overtake it. For orderWindowMs after a refusal, a batch with a sequence above 0 is therefore
// refused too, if the earlier refusal may have been of the same producer.
func (s *State) admitUnknown(id int64, sequence int32, nowMs int64) error {
	u, ok := s.Ledger.checkSpace(id, nowMs)
	if !ok {
		s.lastRefusalMs = nowMs
		if u.count > 0 {
			s.lastKnownRefusalMs = nowMs
		}
		return ErrMemoryLimit
	}
	recent := func(ms int64) bool { return ms != 0 && nowMs >= ms && nowMs-ms < orderWindowMs }
	// A producer that the broker has known for longer than the window cannot have been refused as a
	// new one.
	wasNew := u.count == 0 || recent(u.refusalBeforeAddMs)
	if sequence > 0 && (recent(s.lastKnownRefusalMs) || wasNew && recent(s.lastRefusalMs)) {
		return ErrMemoryLimit
	}
	return nil
}

// Admit checks that there is memory for the producer of a batch that Check has accepted, before the
// leader appends the batch. It fails with ErrMemoryLimit. The memory is charged later, by Update.
func (s *State) Admit(id int64, sequence int32, o AppendOptions, nowMs int64) error {
	if s.Ledger == nil || id < 0 || s.Entries[id] != nil {
		return nil
	}
	switch {
	case o.Verification != nil: // StartVerification has already admitted the producer
	case o.Origin != FromClient:
		// A coordinator's batch, such as a transaction marker, cannot be refused. It is not noted
		// as admitted, so Update charges it as stored state, which does not use up the part of the
		// budget that is kept for known producers.
		id = -1
	default:
		if err := s.admitUnknown(id, sequence, nowMs); err != nil {
			return err
		}
	}
	s.lastAdmittedID = id
	return nil
}

// Release returns the state's memory to the Ledger when the log closes.
func (s *State) Release() {
	s.uncharge()
	s.Ledger = nil
}

// uncharge returns the memory of all entries and verifications to the Ledger.
func (s *State) uncharge() {
	for _, e := range s.Entries {
		s.Ledger.removeEntry(e)
	}
	for id := range s.verifying {
		s.Ledger.remove(id)
	}
}
