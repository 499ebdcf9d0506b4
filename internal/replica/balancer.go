package replica

import (
	"slices"
	"sync/atomic"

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

// balancing is the balancer's state for one replica.
type balancing struct {
	copying      atomic.Pointer[throttle.Backlog] // set while the balancer adds this replica
	isRelocating atomic.Bool                      // set while it moves the replica to another log directory
}

// BalancerThrottle returns the limit on the balancer's copies to this broker.
func (m *Manager) BalancerThrottle() *throttle.Throttle { return m.throttles.balancer }

// BalancerThrottled reports whether the BalancerThrottle applies to this follower.
func (p *Partition) BalancerThrottled() bool { return p.ext.balancing.copying.Load() != nil }

// noteBalancerCopy finds out whether the balancer is adding this replica in a new state.
func (p *Partition) noteBalancerCopy(img *image.Image, s State) {
	cfg := &p.m.cfg
	if slices.Contains(s.Adding, cfg.NodeID) && !slices.Contains(s.ISR, cfg.NodeID) &&
		cfg.Balancer != nil && cfg.Balancer.Reassigns(img, p.ID, p.Index) {
		p.ext.balancing.copying.CompareAndSwap(nil, new(throttle.Backlog))
	} else {
		p.ext.balancing.copying.Store(nil)
	}
}

// chargeBalancerCopy counts fetched records against the BalancerThrottle, if that applies.
func (p *Partition) chargeBalancerCopy(bytes int, from, to, lag int64) {
	if copying := p.ext.balancing.copying.Load(); copying != nil {
		p.m.throttles.balancer.Record(copying.Charge(bytes, from, to, lag))
	}
}

// StartRelocation moves the replica to another log directory, under the balancer's throttle. Its
// errors are those of MoveTo.
func (p *Partition) StartRelocation(dir uuid.UUID) error {
	for _, d := range p.m.logs.Usage() {
		if d.ID == dir {
			p.ext.balancing.isRelocating.Store(true)
			return p.m.MoveTo(p.Name(), d.Path)
		}
	}
	return kerr.LogDirNotFound
}

// EndRelocation undoes StartRelocation's choice of throttle. With cancel, it also drops the future
// log, unless an operator has redirected the move.
func (p *Partition) EndRelocation(dir uuid.UUID, cancel bool) error {
	defer p.ext.balancing.isRelocating.Store(false)
	if !cancel || p.m.logs.FutureDirectory(p.Name()) != dir {
		return nil
	}
	p.m.movesMu.Lock()
	defer p.m.movesMu.Unlock()
	p.m.endMove(p)
	defer p.m.logs.ReportSummaries()
	return p.m.logs.DropFuture(p.Name())
}
