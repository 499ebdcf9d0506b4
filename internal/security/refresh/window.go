package refresh

import "time"

// Window says when in its lifetime a credential is renewed.
type Window struct {
	// Factor is the part of the lifetime that passes first. A random part of up to Jitter is added.
	Factor, Jitter float64
	// A renewal comes at least MinPeriod after the last and Buffer before the expiry, if the
	// lifetime has room for both.
	MinPeriod, Buffer time.Duration
}

// RenewAt returns when to renew a credential that has just arrived.
func (w Window) RenewAt(expires time.Time) time.Time {
	now := time.Now()
	left := min(expires.Sub(now), 365*24*time.Hour)
	delay := time.Duration(w.Factor*float64(left)) + Jitter(time.Duration(w.Jitter*float64(left)))
	if w.MinPeriod+w.Buffer <= left {
		delay = min(max(delay, w.MinPeriod), left-w.Buffer)
	}
	return now.Add(min(delay, left))
}
