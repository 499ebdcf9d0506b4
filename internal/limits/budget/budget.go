package budget

import (
	"sync"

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
	Limit         int64
	// Refused counts the requests that found no room.
	Refused *Tally
	// Alarm, if set, is told of each refusal.
	Alarm *Alarm

	env env.Env

	mu   sync.Mutex
	used int64
	// excess is the loaded or replicated state above the limit. It takes nothing from the share of
	// established clients. 0 <= excess <= max(used-Limit, 0).
	excess int64
}

// NewBudget returns an empty budget.
func NewBudget(e env.Env, name, setting string, limit int64) *Budget {
	return &Budget{Name: name, Setting: setting, Limit: limit, Refused: NewTally(e.Monotonic), env: e}
}

// Fits reports whether a client may add so many bytes. It reserves nothing, so concurrent requests can
// overdraw the limit by their own sizes.
func (b *Budget) Fits(s Standing, bytes int64) bool {
	if b == nil {
		return true
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	over := b.used + bytes - b.Limit
	return over <= 0 || s != New && over <= b.excess+b.Limit/8*int64(s)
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
	b.used += bytes
	b.excess = min(b.excess+stored, max(b.used-b.Limit, 0))
}

// Used returns the bytes of the state.
func (b *Budget) Used() int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.used
}

// Refuse counts and logs a request that found no room.
func (b *Budget) Refuse(r Requester) {
	b.Alarm.Refused(b.Setting)
	client := r.Client()
	if b.Refused.Count(client) {
		b.env.Logger().Warn("Refused new client state at its memory limit; fix the client that keeps creating it, or raise the limit",
			"state", b.Name, "setting", b.Setting, "limitBytes", b.Limit, "usedBytes", b.Used(),
			"principal", client.Principal, "clientId", client.ID, "address", client.Address)
	}
}
