package budget

import (
	"encoding/binary"
	"errors"

	"github.com/ottla-io/ottla/internal/env"
)

// Kind is a kind of client state. The numbers are part of the encoding of Usage.
type Kind int

// The kinds, sorted by name.
const (
	FetchSessions Kind = iota
	Groups
	Producers
	ShareSessions
	Transactions
	// KindCount is the number of kinds.
	KindCount
)

var kinds = [KindCount]struct {
	name, setting string
	// The default limit is at most the memory divided by this. Clients can do without sessions, or
	// open them again, so these never take most of the pool.
	leastDivisor int64
}{
	FetchSessions: {"fetch_sessions", "ottla.fetch.session.max.bytes", 8},
	Groups:        {"groups", "ottla.group.state.max.bytes", 1},
	Producers:     {"producers", "ottla.producer.state.max.bytes", 1},
	ShareSessions: {"share_sessions", "ottla.share.session.max.bytes", 16},
	Transactions:  {"transactions", "ottla.transaction.state.max.bytes", 1},
}

// String returns the name that labels the metrics.
func (k Kind) String() string { return kinds[k].name }

// Setting returns the key of the limit.
func (k Kind) Setting() string { return kinds[k].setting }

const (
	// poolPercent is the part of a node's memory that all kinds share.
	poolPercent = 45
	// sharePercent is how much a kind may use of what the others leave of the pool. So a kind that leaks
	// always leaves room for those that are smaller.
	sharePercent = 80
	// floorDivisor gives the part of the memory that a kind gets even if the others have used up the pool.
	floorDivisor = 32
)

// Usage is a broker's client state at one moment. All numbers are bytes.
type Usage struct {
	Memory int64
	Used   [KindCount]int64
	// Configured has the limits that are set. A value below 1 selects the default.
	Configured [KindCount]int64
}

// Limit returns the size from which new state of a kind is refused.
func (u Usage) Limit(k Kind) int64 {
	if u.Configured[k] > 0 {
		return u.Configured[k]
	}
	left := u.Memory / 100 * poolPercent
	for other := range KindCount {
		if other != k {
			left -= u.Used[other]
		}
	}
	return min(max(left/100*sharePercent, u.Memory/floorDivisor), u.Memory/kinds[k].leastDivisor)
}

// UsageTag is the number of the private tagged field that holds an encoded Usage, in the first directory of a
// DescribeLogDirs response.
const UsageTag = 20325

// Encode returns the memory, and then the used and the configured bytes of each kind, as int64.
func (u Usage) Encode() []byte {
	b := binary.BigEndian.AppendUint64(nil, uint64(u.Memory))
	for k := range KindCount {
		b = binary.BigEndian.AppendUint64(b, uint64(u.Used[k]))
		b = binary.BigEndian.AppendUint64(b, uint64(u.Configured[k]))
	}
	return b
}

// DecodeUsage reads what Encode wrote. It ignores the kinds that a later release appends.
func DecodeUsage(b []byte) (u Usage, err error) {
	if len(b) < 8+16*int(KindCount) {
		return u, errors.New("the report of client state is too short")
	}
	u.Memory = int64(binary.BigEndian.Uint64(b))
	for k := range KindCount {
		u.Used[k] = int64(binary.BigEndian.Uint64(b[8+16*k:]))
		u.Configured[k] = int64(binary.BigEndian.Uint64(b[16+16*k:]))
	}
	return u, nil
}

// Pool is the budgets of one node, which share its memory.
type Pool struct {
	memory  int64
	budgets [KindCount]*Budget
}

// NewPool returns empty budgets with the default limits. alarm, which may be nil, is told of each refusal.
func NewPool(e env.Env, memory int64, alarm *Alarm) *Pool {
	p := &Pool{memory: memory}
	for k := range KindCount {
		b := NewBudget(e, k.String(), k.Setting(), 0)
		b.Alarm, b.pool, b.kind = alarm, p, k
		p.budgets[k] = b
	}
	return p
}

// Of returns the budget of a kind.
func (p *Pool) Of(k Kind) *Budget { return p.budgets[k] }

// Usage takes no lock.
func (p *Pool) Usage() Usage {
	u := Usage{Memory: p.memory}
	for k, b := range p.budgets {
		u.Used[k] = b.used.Load()
		u.Configured[k] = b.configured.Load()
	}
	return u
}
