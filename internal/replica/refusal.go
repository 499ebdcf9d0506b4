package replica

import "time"

// The controller keeps a demoted broker out of the ISR, although the metadata shows that broker as
// eligible. The leader learns of this only from INELIGIBLE_REPLICA. It then leaves the follower alone
// for refusalPause, because its high watermark would otherwise wait for a follower that is about to
// join, and the sick broker would keep slowing the producers down.
const (
	refusalsBeforePause = 2 // a single refusal may be a race with a change of the metadata
	refusalPause        = 3 * time.Second
)

// refusals counts how often the controller has refused one incarnation of a follower, since the
// partition last changed.
type refusals struct {
	brokerEpoch int64
	count       int32
	last        time.Duration // on the monotonic clock
}

func (f *follower) onRefusal(now time.Duration) {
	if f.refusals.brokerEpoch != f.brokerEpoch {
		f.refusals = refusals{brokerEpoch: f.brokerEpoch}
	}
	f.refusals.count, f.refusals.last = min(f.refusals.count+1, refusalsBeforePause), now
}

// isRefused reports whether the leader currently leaves a follower alone.
func (m *Manager) isRefused(f *follower) bool {
	r := &f.refusals
	return r.count >= refusalsBeforePause && r.brokerEpoch == f.brokerEpoch && m.env.Monotonic()-r.last < refusalPause
}
