package producer

import (
	"fmt"
	"maps"
	"sync"

	"github.com/ottla-io/ottla/internal/budget"
	"github.com/ottla-io/ottla/internal/kerr"
)

// ErrMemoryLimit refuses a producer that is new to a partition. All clients retry NOT_ENOUGH_REPLICAS.
var ErrMemoryLimit = fmt.Errorf("the broker's producer state is at its memory limit: %w", kerr.NotEnoughReplicas)

const (
	// entryBytes is an Entry, its slot in the map, and its share of the ledger.
	entryBytes = 224
	// orderWindowMs is how long the later batches of a refused producer may still be in flight.
	orderWindowMs = 5000
)

// Ledger charges the producer state of all logs of a broker to one budget. A nil Ledger bounds nothing.
type Ledger struct {
	budget *budget.Budget

	mu        sync.Mutex
	uses      map[int64]use // by producer id
	peak      int
	refusedMs int64 // when any producer last found no room; 0: never
}

// use is what the logs of a broker hold of one producer.
type use struct {
	count int32 // entries and verifications
	// refusedMs is the ledger's when the producer became known. It was not refused as a new one later.
	refusedMs int64
}

// NewLedger returns a ledger without producers.
func NewLedger(b *budget.Budget) *Ledger { return &Ledger{budget: b, uses: map[int64]use{}} }

// fits favours a producer that another partition knows.
func (l *Ledger) fits(id, nowMs int64) (u use, ok bool) {
	if l == nil {
		return u, true
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	standing := budget.New
	if u = l.uses[id]; u.count > 0 {
		standing = budget.Established
	}
	if ok = l.budget.Fits(standing, entryBytes); !ok {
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
	if u.count++; u.count == 1 {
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

// admit decides whether a producer that this log does not know may start with a sequence. An unknown
// producer may start anywhere, so after a refusal a later batch must not overtake the refused first one.
// Refusals of new producers do not hold back one that the broker has known for longer.
func (p *State) admit(id int64, sequence int32, nowMs int64) error {
	u, ok := p.Ledger.fits(id, nowMs)
	if !ok {
		if p.refusedMs = nowMs; u.count > 0 {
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

// Admit precedes the leader's append of a batch that Check has accepted. Errors: ErrNoRoom.
func (p *State) Admit(id int64, sequence int32, o AppendOptions, nowMs int64) error {
	if p.Ledger == nil || id < 0 || p.Entries[id] != nil {
		return nil
	}
	switch {
	case o.Verification != nil: // StartVerification has admitted it
	case o.Origin != FromClient:
		// A marker cannot be refused. It counts as stored state, which leaves known producers their share.
		id = -1
	default:
		if err := p.admit(id, sequence, nowMs); err != nil {
			return err
		}
	}
	p.admitted = id
	return nil
}

// Release takes the state off its ledger, when its log is closed.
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
