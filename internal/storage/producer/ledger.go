package producer

import (
	"fmt"
	"maps"
	"sync"

	"github.com/ottla-io/ottla/internal/budget"
	"github.com/ottla-io/ottla/internal/kerr"
)

// ErrMemoryLimit rejects a producer that is new to a partition. All clients retry
// NOT_ENOUGH_REPLICAS.
var ErrMemoryLimit = fmt.Errorf("the broker's producer state is at its memory limit: %w", kerr.NotEnoughReplicas)

const (
	// entryBytes is an Entry, its slot in the map, and its share of the ledger.
	entryBytes = 224
	// orderWindowMs is how long the later batches of a refused producer may still be in flight.
	orderWindowMs = 5000
)

// Ledger charges the producer state of all logs of a broker to one budget. A nil Ledger bounds
// nothing.
type Ledger struct {
	budget *budget.Budget

	mu        sync.Mutex
	uses      map[int64]usage // by producer id
	peak      int
	refusedMs int64 // when any producer was last rejected, or 0
}

// usage counts one producer's state across the logs of a broker.
type usage struct {
	count int32 // entries and verifications
	// refusedMs is the ledger's refusedMs when the producer was first added. Later rejections of
	// new producers cannot have been its own.
	refusedMs int64
}

// NewLedger returns a ledger without producers.
func NewLedger(b *budget.Budget) *Ledger { return &Ledger{budget: b, uses: map[int64]usage{}} }

// fits reports whether the budget has space for an entry. It favours a producer that another
// partition already has.
func (l *Ledger) fits(id, nowMs int64) (u usage, ok bool) {
	if l == nil {
		return u, true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	standing := budget.New
	u = l.uses[id]
	if u.count > 0 {
		standing = budget.Established
	}
	ok = l.budget.Fits(standing, entryBytes)
	if !ok {
		l.refusedMs = nowMs
	}
	return u, ok
}

func (l *Ledger) add(id int64, admitted bool) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	u := l.uses[id]
	u.count++
	if u.count == 1 {
		u.refusedMs = l.refusedMs
	}
	l.uses[id] = u
	if admitted {
		l.budget.Add(entryBytes)
	} else {
		l.budget.AddStored(entryBytes)
	}
}

func (l *Ledger) remove(id int64) {
	if l == nil {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	l.peak = max(l.peak, len(l.uses))
	if u := l.uses[id]; u.count > 1 {
		u.count--
		l.uses[id] = u
	} else {
		delete(l.uses, id)
		l.uses, l.peak = shrunk(l.uses, l.peak)
	}
	l.budget.Add(-entryBytes)
}

// shrunk copies a map that has lost most of its entries, because a map never gives memory back.
func shrunk[V any](m map[int64]V, peak int) (_ map[int64]V, newPeak int) {
	if peak < 64 || len(m) > peak/4 {
		return m, peak
	}
	small := make(map[int64]V, len(m))
	maps.Copy(small, m)
	return small, len(m)
}

// admit decides whether a producer that this log does not know may start with a sequence. An
// unknown producer may start anywhere, so after a refusal a later batch must not overtake the
// refused first one. Refusals of new producers do not hold back one that the broker has known for
// longer.
func (p *State) admit(id int64, sequence int32, nowMs int64) error {
	u, ok := p.Ledger.fits(id, nowMs)
	if !ok {
		p.refusedMs = nowMs
		if u.count > 0 {
			p.refusedKnownMs = nowMs
		}
		return ErrMemoryLimit
	}
	recent := func(ms int64) bool { return ms != 0 && nowMs >= ms && nowMs-ms < orderWindowMs }
	wasNew := u.count == 0 || recent(u.refusedMs)
	if sequence > 0 && (recent(p.refusedKnownMs) || wasNew && recent(p.refusedMs)) {
		return ErrMemoryLimit
	}
	return nil
}

// Admit charges a new producer before the leader appends a batch that Check has accepted. It fails
// with ErrMemoryLimit.
func (p *State) Admit(id int64, sequence int32, o AppendOptions, nowMs int64) error {
	if p.Ledger == nil || id < 0 || p.Entries[id] != nil {
		return nil
	}
	switch {
	case o.Verification != nil: // StartVerification has admitted it
	case o.Origin != FromClient:
		// A marker cannot be refused. It counts as stored state, which leaves known producers their
		// share.
		id = -1
	default:
		if err := p.admit(id, sequence, nowMs); err != nil {
			return err
		}
	}
	p.admitted = id
	return nil
}

// Release removes the state from its ledger when the log closes.
func (p *State) Release() {
	p.uncharge()
	p.Ledger = nil
}

func (p *State) uncharge() {
	for id := range p.Entries {
		p.Ledger.remove(id)
	}
	for id := range p.verifying {
		p.Ledger.remove(id)
	}
}
