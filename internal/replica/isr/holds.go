package isr

import (
	"math"
	"time"
)

// holds keep a follower from joining the ISR, and so keep the high watermark from waiting for it.
type holds struct {
	until    time.Duration // see HoldOut
	refusals refusals
}

func (f *Follower) isHeldOut(now time.Duration) bool {
	r := &f.holds.refusals
	isRefused := r.count >= refusalsBeforePause && r.brokerEpoch == f.BrokerEpoch && now-r.last < RefusalPause
	return isRefused || now < f.holds.until
}

// HoldOut keeps a follower from joining the ISR until the given time.
func (t *Tracker) HoldOut(id int32, until time.Duration) { t.Follower(id).holds.until = until }

// MarkLagging forgets that a follower was caught up lately, because it is known to have stopped.
func (t *Tracker) MarkLagging(id int32) {
	f := t.Follower(id)
	f.caughtUpAt = 0
	f.target.offset = math.MaxInt64
	f.Session = nil
}

// CanSpare reports whether the ISR has min.insync.replicas members besides a follower.
func (t *Tracker) CanSpare(id int32, in Input) bool {
	return len(without(t.state.ISR, []int32{id})) >= t.state.EffectiveMinISR(in.MinISR)
}

// The controller keeps a demoted broker out of the ISR, although the metadata shows that broker as
// eligible. The leader learns of this only from INELIGIBLE_REPLICA. It then leaves the follower alone
// for RefusalPause, because its high watermark would otherwise wait for a follower that is about to
// join, and the sick broker would keep slowing the producers down.
const (
	refusalsBeforePause = 2 // a single refusal may be a race with a change of the metadata
	RefusalPause        = 3 * time.Second
)

// refusals counts how often the controller has refused one incarnation of a follower, since the
// partition last changed.
type refusals struct {
	brokerEpoch int64
	count       int32
	last        time.Duration
}

// countRefusal counts INELIGIBLE_REPLICA against the follower that the pending change adds, if any.
func (t *Tracker) countRefusal(now time.Duration) {
	for _, id := range without(t.pending.ISR, t.state.ISR) {
		f := t.Follower(id)
		r := &f.holds.refusals
		if r.brokerEpoch != f.BrokerEpoch {
			*r = refusals{brokerEpoch: f.BrokerEpoch}
		}
		r.count = min(r.count+1, refusalsBeforePause)
		r.last = now
	}
}

func (t *Tracker) forgetRefusals() {
	for i := range t.followers {
		t.followers[i].holds.refusals = refusals{}
	}
}
