package coordinator

import (
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/limits/budget"
)

// A shard charges its state to Config.Budget. It measures the whole state from time to time, and in
// between adds an estimate for whatever is written. The state therefore needs no bookkeeping of its own.

const (
	// recordExpansion estimates the memory of a replayed record from its size.
	recordExpansion = 4
	// minUnmeasured and an eighth of the state may be estimates. That keeps the cost of measuring
	// proportional to the bytes written.
	minUnmeasured = 64 << 10
	// measureInterval is how soon the budget notices state that has gone without a record.
	measureInterval = 30 * time.Second
)

// Sized is a State that can tell its memory.
type Sized interface {
	// Bytes also reports whether some of the state can go without a record. If none can, the shard
	// does not measure again until it has written or admitted something.
	Bytes() (bytes int64, transient bool)
}

// memory is what a shard has charged.
type memory struct {
	measured, estimated int64
	measuredAt          time.Duration
	timer               *Timer // nil unless the state is Sized and has a budget
}

// Admit asks for room before a request adds about so many bytes of state.
// Errors: COORDINATOR_LOAD_IN_PROGRESS, which clients retry at the same coordinator.
func (sh *Shard) Admit(s budget.Standing, bytes int, from budget.Requester) error {
	b := sh.cfg.Budget
	if sh.memory.timer == nil {
		return nil
	}
	if !b.Fits(s, int64(bytes)) && sh.env.Monotonic()-sh.memory.measuredAt >= time.Second {
		sh.measure()
	}
	if !b.Fits(s, int64(bytes)) {
		b.Refuse(from)
		return Errorf(kerr.CoordinatorLoadInProgress, "the coordinator's state is at its memory limit, %s; retry later", b.Setting)
	}
	sh.charge(int64(bytes))
	return nil
}

func (sh *Shard) startCharging() {
	if state, ok := sh.state.(Sized); ok && sh.cfg.Budget != nil {
		bytes, transient := state.Bytes()
		sh.memory = memory{measured: bytes, timer: sh.NewTimer("measure state", sh.measure)}
		sh.cfg.Budget.AddStored(sh.memory.measured)
		if transient {
			sh.memory.timer.Reset(measureInterval)
		}
	}
}

func (sh *Shard) chargeRecords(records []Record) {
	size := 0
	for _, r := range records {
		size += len(r.Key) + len(r.Value) + recordOverhead
	}
	sh.charge(int64(size) * recordExpansion)
}

func (sh *Shard) charge(bytes int64) {
	m := &sh.memory
	if m.timer == nil {
		return
	}
	m.estimated += bytes
	sh.cfg.Budget.Add(bytes)
	if m.estimated > max(m.measured/8, minUnmeasured) {
		m.timer.Reset(0) // after this event, whose change is not complete yet
	} else if !m.timer.Running() {
		m.timer.Reset(measureInterval)
	}
}

func (sh *Shard) measure() {
	m := &sh.memory
	bytes, transient := sh.state.(Sized).Bytes()
	sh.cfg.Budget.Add(bytes - m.measured - m.estimated)
	m.measured, m.estimated, m.measuredAt = bytes, 0, sh.env.Monotonic()
	if transient {
		m.timer.Reset(measureInterval)
	}
}

func (sh *Shard) stopCharging() {
	sh.memory.timer.Stop()
	sh.cfg.Budget.Add(-sh.memory.measured - sh.memory.estimated)
	sh.memory = memory{}
}
