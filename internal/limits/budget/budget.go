package budget

import (
	"sync"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/env"
)

// Standing says how a client relates to the state that exists. Each step may use another eighth of the
// limit, so that the client that fills a budget does not stop the others.
type Standing int64

const (
	// New is a producer, transactional id, group or session that the broker does not know.
	New Standing = iota
	// Joining adds a member or an offset to a group that exists.
	Joining
	// Established grows state that the client already has.
	Established
)

// Budget is the limit of one kind of state. A nil Budget has room for everything.
type Budget struct {
	// Name labels the metrics, and Setting is the key of the limit.
	Name, Setting string
	// Refused counts the requests that found no room.
	Refused *Tally
	// Alarm, if set, is told of each refusal.
	Alarm *Alarm

	env        env.Env
	pool       *Pool // nil if the budget has no default limit
	kind       Kind
	configured atomic.Int64

	mu    sync.Mutex
	used  atomic.Int64 // changed under mu; the other budgets of the pool read it without
	limit int64        // as of the last call of refresh
	// excess is the state above the limit that was loaded or replicated, or under which the limit has fallen. It
	// takes nothing from the share of established clients. 0 <= excess <= max(used-limit, 0).
	excess int64
}

// NewBudget returns an empty budget that belongs to no pool.
func NewBudget(e env.Env, name, setting string, limit int64) *Budget {
	b := &Budget{Name: name, Setting: setting, Refused: NewTally(e.Monotonic), env: e}
	b.SetLimit(limit)
	return b
}

// SetLimit fixes the limit. In a pool, a value below 1 selects the default. State above the limit stays.
func (b *Budget) SetLimit(bytes int64) { b.configured.Store(bytes) }

// Limit returns the size from which new state is refused. A default limit falls as other kinds grow.
func (b *Budget) Limit() int64 {
	if b.pool == nil {
		return b.configured.Load()
	}
	return b.pool.Usage().Limit(b.kind)
}

// refresh adopts the current limit. The caller holds mu.
func (b *Budget) refresh() {
	limit := b.Limit()
	b.addExcess(b.limit-limit, limit)
	b.limit = limit
}

func (b *Budget) addExcess(bytes, limit int64) {
	b.excess = max(min(b.excess+bytes, b.used.Load()-limit), 0)
}

// Fits reports whether a client may add so many bytes. It reserves nothing, so concurrent requests can
// overdraw the limit by their own sizes.
func (b *Budget) Fits(s Standing, bytes int64) bool {
	if b == nil {
		return true
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.refresh()
	over := b.used.Load() + bytes - b.limit
	return over <= 0 || s != New && over <= b.excess+b.limit/8*int64(s)
}

// Add records state that a client has added, or, with negative bytes, any state that is gone.
func (b *Budget) Add(bytes int64) { b.add(bytes, 0) }

// AddStored records state that was loaded or replicated.
func (b *Budget) AddStored(bytes int64) { b.add(bytes, bytes) }

func (b *Budget) add(bytes, stored int64) {
	if b == nil {
		return
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.refresh()
	b.used.Add(bytes)
	b.addExcess(stored, b.limit)
}

// Used returns the bytes of the state.
func (b *Budget) Used() int64 { return b.used.Load() }

// Refuse counts and logs a request that found no room.
func (b *Budget) Refuse(r Requester) {
	b.Alarm.Refused(b.Setting)
	client := r.Client()
	if b.Refused.Count(client) {
		b.env.Logger().Warn("Refused new client state at its memory limit; fix the client that keeps creating it, or raise the limit",
			"state", b.Name, "setting", b.Setting, "limitBytes", b.Limit(), "usedBytes", b.Used(),
			"principal", client.Principal, "clientId", client.ID, "address", client.Address)
	}
}
