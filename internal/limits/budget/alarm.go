package budget

import (
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/env"
)

// alarmLinger is how long a limit counts as reached after it last held a client back. Without it, a
// scrape would rarely see the condition.
const alarmLinger = time.Minute

// Alarm keeps a condition raised while clients run into limits, and names those limits in its
// detail. The names must come from a small set. A nil Alarm does nothing.
type Alarm struct {
	env        env.Env
	conditions *condition.Set
	kind       condition.Kind

	mu      sync.Mutex
	reached map[string]*reachedLimit // each has one timer, which calls expire
}

type reachedLimit struct {
	waiters  int
	lastSeen time.Duration
}

// NewAlarm returns an Alarm that raises conditions of one kind.
func NewAlarm(e env.Env, conditions *condition.Set, kind condition.Kind) *Alarm {
	return &Alarm{env: e, conditions: conditions, kind: kind, reached: map[string]*reachedLimit{}}
}

// Refused reports that a limit has turned a client away.
func (a *Alarm) Refused(limit string) { a.note(limit, 0) }

// Waiting reports that a client waits at a limit, until the caller calls done.
func (a *Alarm) Waiting(limit string) (done func()) {
	a.note(limit, 1)
	return func() { a.note(limit, -1) }
}

func (a *Alarm) note(limit string, waiters int) {
	if a == nil {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	r := a.reached[limit]
	if r == nil {
		r = new(reachedLimit)
		a.reached[limit] = r
		a.publish()
		a.env.AfterFunc(alarmLinger, func() { a.expire(limit) })
	}
	r.waiters += waiters
	r.lastSeen = a.env.Monotonic()
}

func (a *Alarm) expire(limit string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	r := a.reached[limit]
	left := alarmLinger
	if r.waiters == 0 {
		left -= a.env.Monotonic() - r.lastSeen
	}
	if left > 0 {
		a.env.AfterFunc(left, func() { a.expire(limit) })
		return
	}
	delete(a.reached, limit)
	a.publish()
}

// publish updates the condition. The caller holds mu.
func (a *Alarm) publish() {
	if len(a.reached) == 0 {
		a.conditions.ClearKind(a.kind)
		return
	}
	a.conditions.Raise(a.kind, condition.Subject{}, "clients have reached "+strings.Join(slices.Sorted(maps.Keys(a.reached)), ", "))
}
