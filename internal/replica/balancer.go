package replica

import (
	"slices"
	"sync"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/replica/throttle"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Balancer identifies the copies of continuous balancing. They have a throttle of their own, on the
// receiving broker, so that the balancer never has to change an operator's throttle settings.
type Balancer interface {
	// Rate returns the bytes per second of that throttle.
	Rate(img *image.Image) int64
	// Reassigns reports whether a partition's running reassignment is the balancer's.
	Reassigns(img *image.Image, topicID uuid.UUID, partition int32) bool
}

// BalancerThrottle returns the limit on the balancer's copies to this broker.
func (m *Manager) BalancerThrottle() *throttle.Throttle { return m.throttles.balancer }

// BalancerThrottled reports whether the BalancerThrottle applies to this follower.
func (p *Partition) BalancerThrottled() bool { return p.balancerCopy.Load() != nil }

// noteBalancerCopy finds out whether the balancer is adding this replica in a new state.
func (p *Partition) noteBalancerCopy(img *image.Image, s State) {
	cfg := &p.m.cfg
	if slices.Contains(s.Adding, cfg.NodeID) && !slices.Contains(s.ISR, cfg.NodeID) &&
		cfg.Balancer != nil && cfg.Balancer.Reassigns(img, p.ID, p.Index) {
		p.balancerCopy.CompareAndSwap(nil, new(backlog))
	} else {
		p.balancerCopy.Store(nil)
	}
}

// backlog decides which bytes of one of the balancer's copies count against the throttle. The records
// that existed when the copy began all count. Later ones count only as far as they take the lag to a
// new low, so the copy catches up however fast producers write.
type backlog struct {
	mu sync.Mutex
	// initialEnd is the source's end offset when the copy began, or 0 before that.
	initialEnd int64
	// end is the copy's log end offset after the last charge, and lowestLag its lowest lag since it
	// passed initialEnd.
	end, lowestLag int64
}

// charge returns the part of bytes that counts. They have taken the log end offset from before to
// end, and left the given lag.
func (b *backlog) charge(bytes int, before, end, lag int64) int {
	b.mu.Lock()
	defer b.mu.Unlock()
	if end <= before {
		return bytes
	}
	if b.initialEnd == 0 || before < b.end { // the copy has just begun, or has begun again
		b.initialEnd = end + lag
	}
	if b.end = end; before < b.initialEnd {
		b.lowestLag = lag
		return bytes
	}
	gained := min(max(b.lowestLag-lag, 0), end-before)
	b.lowestLag = min(b.lowestLag, lag)
	return int(float64(bytes) * float64(gained) / float64(end-before))
}

// StartRelocation moves the replica to another log directory, under the balancer's throttle. Its
// errors are those of MoveTo.
func (p *Partition) StartRelocation(dir uuid.UUID) error {
	for _, d := range p.m.logs.Usage() {
		if d.ID == dir {
			p.balancerRelocation.Store(true)
			return p.m.MoveTo(p.Name(), d.Path)
		}
	}
	return kerr.LogDirNotFound
}

// EndRelocation undoes StartRelocation's choice of throttle. With cancel, it also drops the future
// log, unless an operator has redirected the move.
func (p *Partition) EndRelocation(dir uuid.UUID, cancel bool) error {
	defer p.balancerRelocation.Store(false)
	if !cancel || p.m.logs.FutureDirectory(p.Name()) != dir {
		return nil
	}
	p.m.movesMu.Lock()
	defer p.m.movesMu.Unlock()
	p.m.endMove(p)
	defer p.m.logs.ReportSummaries()
	return p.m.logs.DropFuture(p.Name())
}

// throttle returns the limit on a move between directories.
func (mv *move) throttle() *throttle.Throttle {
	if mv.p.balancerRelocation.Load() {
		return mv.p.m.throttles.balancer
	}
	return mv.p.m.throttles.moves
}

// recordCopy charges the move's throttle with a copy to a future log that ended at before.
func (mv *move) recordCopy(bytes int, before int64) {
	if log := mv.p.Log(); log != nil && mv.p.balancerRelocation.Load() {
		end := mv.future.EndOffset()
		bytes = mv.backlog.charge(bytes, before, end, max(log.EndOffset()-end, 0))
	}
	mv.throttle().Record(bytes)
}
