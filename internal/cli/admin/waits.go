package admin

import (
	"context"
	"time"
)

// This file has the waits of all commands. Each follows from the client's Timeout, and grows with the round trip
// and the logins that the client has measured. For example, 300 ms away with TLS and SCRAM, a login takes 1.2 s,
// and a step that gets 2 s in one network then gets 9.6 s.

const (
	// failoverTime is enough for a cluster with default settings to fence a broker and move its leaderships.
	failoverTime = 15 * time.Second
	// ShortTime is ShortWait with default settings. It is longer than an election takes.
	ShortTime = 5 * time.Second
	// A group consumer gives the lookup of its positions lookupTime, after which franz-go finds the missing ones. It
	// gives its last commit commitTime, so that a frozen coordinator does not hold up Ctrl-C for long.
	lookupTime, commitTime = 2 * time.Second, 10 * time.Second
	// A step of a command connects to a broker, a leader and a coordinator, and sends each a few requests.
	stepLogins, stepRoundTrips = 3, 20
	// bulkGap is the longest pause within a response that still counts as arriving.
	bulkGap = 500 * time.Millisecond
)

// scale adapts a wait for the default of default.api.timeout.ms to the user's value. The wait grows in proportion to a
// longer timeout, and never exceeds a shorter one.
func scale(wait, timeout time.Duration) time.Duration {
	return clamp(timeout/(time.Minute/wait), wait, timeout)
}

// ShortWait is the wait for a node whose failure a command reports, or for a part that the command can do without.
func (a *Client) ShortWait() time.Duration { return scale(ShortTime, a.Timeout) }

// FailoverWait is the wait for a node that the cluster would replace if it were down.
func (a *Client) FailoverWait() time.Duration {
	return min(scale(failoverTime, a.Timeout), a.patience())
}

// patience is how long the client tries one request, with all its retries.
func (a *Client) patience() time.Duration {
	if a.Hurry == 0 {
		return a.Timeout
	}
	return a.Stretch(a.Hurry)
}

// Stretch raises a wait to the time that one step of a command needs on this cluster, but not beyond Timeout.
func (a *Client) Stretch(wait time.Duration) time.Duration {
	return min(a.Timeout, max(wait, a.links.stepTime()))
}

// stepTime estimates how long one step of a command takes, from the measured round trip and the slowest login. It also
// counts the logins that are still running, so that the first one is not cut short.
func (all *links) stepTime() time.Duration {
	all.mu.Lock()
	defer all.mu.Unlock()
	login := all.login
	for _, l := range all.byKey {
		if !l.loginBegan.IsZero() {
			login = max(login, time.Since(l.loginBegan))
		}
	}
	return stepLogins*login + stepRoundTrips*all.roundTrip
}

// FirstByteWait raises a wait to the time that a new connection needs for its first byte on this network.
func (a *Client) FirstByteWait(wait time.Duration) time.Duration {
	a.links.mu.Lock()
	defer a.links.mu.Unlock()
	return max(wait, 4*a.links.roundTrip)
}

// HasHeard reports whether the node at an address has sent a byte since a time. A frozen node accepts connections,
// but sends nothing.
func (a *Client) HasHeard(address string, since time.Time) bool {
	a.links.mu.Lock()
	defer a.links.mu.Unlock()
	l := a.links.byKey[linkKey{address: address}]
	return l != nil && !l.heard.Before(since)
}

// Within returns a context for one step of a command. It ends after Stretch(wait), with the cause
// context.DeadlineExceeded. While a large response is arriving, it lasts longer, up to Timeout.
func (a *Client) Within(ctx context.Context, wait time.Duration) (context.Context, context.CancelFunc) {
	ctx, stop := context.WithTimeout(ctx, a.Timeout)
	if wait <= 0 || wait >= a.Timeout {
		return ctx, stop
	}
	ctx, cancel := context.WithCancelCause(ctx)
	began := time.Now()
	go func() {
		defer cancel(context.DeadlineExceeded)
		for left := wait; left > 0; {
			if Sleep(ctx, left) != nil {
				return
			}
			left = a.Stretch(wait) - time.Since(began)
			a.links.mu.Lock()
			left = max(left, time.Until(a.links.lastBulk.Add(bulkGap)))
			a.links.mu.Unlock()
		}
	}()
	return ctx, stop
}

// Stretch raises a wait of a producer or a consumer to the time that Reach has found one step to need.
func (s *Settings) Stretch(wait time.Duration) time.Duration { return max(wait, s.stepTime) }

// groupWait adapts a wait of a group consumer to its settings and to its cluster.
func (s *Settings) groupWait(wait time.Duration) time.Duration {
	timeout := s.Millis("default.api.timeout.ms")
	return min(timeout, s.Stretch(scale(wait, timeout)))
}

// Sleep waits for a duration. It returns the error of ctx if that ends first.
func Sleep(ctx context.Context, d time.Duration) error {
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-time.After(d):
		return nil
	}
}

// Pause waits before a retry, for 20 ms at first and twice as long after each try, up to a second. It reports
// false if ctx ends first.
func Pause(ctx context.Context, tries int) bool {
	return Sleep(ctx, min(20*time.Millisecond<<min(tries, 6), time.Second)) == nil
}
