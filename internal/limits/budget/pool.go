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
	// open them again, so these never take most of the pool. Known producers grow without a check.
	leastDivisor int64
}{
	FetchSessions: {"fetch_sessions", "ottla.fetch.session.max.bytes", 8},
	Groups:        {"groups", "ottla.group.state.max.bytes", 1},
	Producers:     {"producers", "ottla.producer.state.max.bytes", 4},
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
	// inheritedEighths is the part of the memory that a kind may take when one broker leads for three.
	inheritedEighths = 3
)

// Usage is a broker's client state at one moment. All numbers are bytes.
type Usage struct {
	Memory int64
	Used   [KindCount]int64
	// Configured has the limits that are set. A value below 1 selects the default.
	Configured [KindCount]int64
	// Replicas is the replication factor of a kind's coordinator topic, or 0.
	Replicas [KindCount]int64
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
	// The last replica that runs loads the state of all the others, and loading is never refused.
	inheritable := u.Memory / 8 * inheritedEighths / min(max(u.Replicas[k], 1), inheritedEighths)
	return min(max(left/100*sharePercent, u.Memory/floorDivisor), u.Memory/kinds[k].leastDivisor, inheritable)
}

// UsageTag is the number of the private tagged field that holds an encoded Usage, in the first directory of a
// DescribeLogDirs response.
const UsageTag = 20325

// Encode returns the memory, and then the used bytes, configured bytes and replicas of each kind, as int64.
func (u Usage) Encode() []byte {
	b := binary.BigEndian.AppendUint64(nil, uint64(u.Memory))
	for k := range KindCount {
		b = binary.BigEndian.AppendUint64(b, uint64(u.Used[k]))
		b = binary.BigEndian.AppendUint64(b, uint64(u.Configured[k]))
		b = binary.BigEndian.AppendUint64(b, uint64(u.Replicas[k]))
	}
	return b
}

// DecodeUsage reads what Encode wrote. It ignores the kinds that a later release appends.
func DecodeUsage(b []byte) (u Usage, err error) {
	if len(b) < 8+24*int(KindCount) {
		return u, errors.New("the report of client state is too short")
	}
	u.Memory = int64(binary.BigEndian.Uint64(b))
	for k := range int(KindCount) {
		u.Used[k] = int64(binary.BigEndian.Uint64(b[8+24*k:]))
		u.Configured[k] = int64(binary.BigEndian.Uint64(b[16+24*k:]))
		u.Replicas[k] = int64(binary.BigEndian.Uint64(b[24+24*k:]))
	}
	return u, nil
}

// ReplicasOf returns Usage.Replicas from a node's settings.
func ReplicasOf(setting func(key string) int64) [KindCount]int64 {
	return [KindCount]int64{Groups: setting("offsets.topic.replication.factor"), Transactions: setting("transaction.state.log.replication.factor")}
}

// Pool is the budgets of one node, which share its memory.
type Pool struct {
	memory   int64
	replicas [KindCount]int64
	budgets  [KindCount]*Budget
}

// NewPool returns empty budgets with the default limits. alarm, which may be nil, is told of each refusal.
func NewPool(e env.Env, memory int64, replicas [KindCount]int64, alarm *Alarm) *Pool {
	p := &Pool{memory: memory, replicas: replicas}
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
	u := Usage{Memory: p.memory, Replicas: p.replicas}
	for k, b := range p.budgets {
		u.Used[k] = b.used.Load()
		u.Configured[k] = b.configured.Load()
	}
	return u
}
