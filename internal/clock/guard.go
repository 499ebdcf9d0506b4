package clock

import (
	"fmt"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/env"
)

const (
	// tolerance is how far the wall clock may be ahead of the expected time.
	tolerance = 5 * time.Minute
	// A clock that is further ahead is accepted once nobody has contradicted it for holdAlone or, on a
	// node that has ever heard the cluster's time, for holdInCluster.
	holdAlone, holdInCluster = 2 * time.Minute, time.Hour
	// peerWait is how long after its start a broker with peers waits to hear the cluster's time.
	peerWait = 30 * time.Second
	// reportAfter keeps a disagreement quiet that the next heartbeats settle, as when all clocks jump.
	// That takes two rounds of heartbeats, which are 2 s apart by default.
	reportAfter = 5 * time.Second
)

// Options configure a Guard.
type Options struct {
	Conditions *condition.Set
	// LastRan is the wall clock time at which the node last ran, or zero if that is unknown.
	LastRan time.Time
	// HasPeers reports whether the cluster has other brokers.
	HasPeers func() bool
}

// Guard compares a node's wall clock with the time that it expects: the last time that it had reason
// to trust, plus what the monotonic clock has counted since.
type Guard struct {
	env     env.Env
	opts    Options
	started time.Duration

	mu        sync.Mutex
	trusted   time.Time
	trustedAt time.Duration // on the monotonic clock, like the other durations
	heard     bool          // the cluster has told its time
	heardAt   time.Duration
	ahead     bool // the wall clock is ahead of the expected time
	aheadAt   time.Duration
	// downtime is set while the wall clock may be ahead only because the node was not running.
	downtime bool
	reported bool
}

// NewGuard returns the Guard of a node that is starting.
func NewGuard(e env.Env, o Options) *Guard {
	g := &Guard{env: e, opts: o, started: e.Monotonic(), trusted: o.LastRan.Round(0), downtime: true}
	g.trustedAt = g.started
	if o.LastRan.IsZero() {
		g.trusted = g.wall()
	}
	return g
}

// wall drops the monotonic reading that the time package would otherwise compare, hiding a jump.
func (g *Guard) wall() time.Time { return g.env.Now().Round(0) }

// Observe notes the cluster's time from a heartbeat response, or zero if the response had none.
func (g *Guard) Observe(clusterTime time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if now := g.env.Monotonic(); !clusterTime.IsZero() {
		g.trusted, g.trustedAt, g.heard, g.heardAt, g.downtime = clusterTime, now, true, now, false
	}
	g.judge()
}

// ExpiryTime implements env.ExpiryClock.
func (g *Guard) ExpiryTime() time.Time {
	hasPeers := g.env.Monotonic()-g.started < peerWait && g.opts.HasPeers()
	g.mu.Lock()
	defer g.mu.Unlock()
	t := g.judge()
	if hasPeers && !g.heard {
		return time.UnixMilli(0) // nothing is old yet
	}
	return t
}

// judge returns the wall clock time if it can be trusted, and otherwise the expected time. mu is held.
func (g *Guard) judge() time.Time {
	wall, now := g.wall(), g.env.Monotonic()
	expected := g.trusted.Add(now - g.trustedAt)
	lead := wall.Sub(expected)
	if lead <= tolerance {
		g.accept(wall, now, "the clock agrees with the cluster's or has been set back")
		return wall
	}
	if !g.ahead {
		g.ahead, g.aheadAt = true, now
	}
	if !g.heard && now-g.aheadAt >= holdAlone || now-max(g.aheadAt, g.heardAt) >= holdInCluster {
		g.accept(wall, now, "no other node contradicts the clock")
		return wall
	}
	if now-g.aheadAt >= reportAfter {
		g.report(lead.Round(time.Second))
	}
	return expected
}

func (g *Guard) accept(wall time.Time, now time.Duration, reason string) {
	if g.reported {
		g.opts.Conditions.Clear(condition.ClockDisagrees, condition.Subject{})
		g.env.Logger().Info("Resumed deletion by age", "reason", reason)
	}
	g.trusted, g.trustedAt, g.ahead, g.downtime, g.reported = wall, now, false, false, false
}

func (g *Guard) report(lead time.Duration) {
	if g.downtime { // an ordinary restart, which is no fault
		if !g.reported {
			g.env.Logger().Info("Delaying deletion by age until the clock is confirmed", "downtime", lead, "maxDelay", holdAlone)
		}
		g.reported = true
		return
	}
	if !g.heard && !g.opts.HasPeers() { // no clock disagrees, and a laptop that has slept looks the same
		if !g.reported {
			g.env.Logger().Warn("The clock has jumped ahead or the machine has slept, so deletion by age is delayed; "+
				"if the clock is wrong, correct it now", "jump", lead, "maxDelay", holdAlone)
		}
		g.reported = true
		return
	}
	detail := fmt.Sprintf("the clock has jumped %v ahead", lead)
	if g.heard && g.heardAt >= g.aheadAt {
		detail = fmt.Sprintf("the clock is %v ahead of the cluster's", lead)
	}
	g.reported = true
	if g.opts.Conditions.Raise(condition.ClockDisagrees, condition.Subject{}, detail) {
		g.env.Logger().Warn("Ignoring this node's clock for deletion by age; check the clocks of all nodes", "reason", detail)
	}
}
