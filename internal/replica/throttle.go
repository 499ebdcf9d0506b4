package replica

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/image"
)

// unthrottled is the rate of a throttle that holds nobody, the default of Kafka's settings.
const unthrottled int64 = math.MaxInt64

// throttle bounds how many bytes a second are copied to replicas that are behind, so that moving partitions leaves room for clients (KIP-73).
// It is an account that fills at the rate, holds at most what comes in one window, and may be overdrawn by what was copied at once. Any goroutine.
//
// Unlike Kafka, which stops when the mean of the last eleven windows is above the rate and then copies in bursts, it gives out at once what
// is there: the mean is the same.
type throttle struct {
	env    env.Env
	window time.Duration // replication.quota.window.size.seconds
	memory time.Duration // all windows: what was copied longer ago does not count

	mu   sync.Mutex
	rate int64 // bytes per second
	left float64
	at   time.Duration // when left was right
}

// newThrottle returns one that holds nobody yet.
func newThrottle(e env.Env, window time.Duration, windows int) *throttle {
	return &throttle{env: e, window: window, memory: window * time.Duration(max(windows, 1)), rate: unthrottled}
}

// setRate changes the rate, in bytes per second.
func (t *throttle) setRate(rate int64) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if rate != t.rate {
		t.rate, t.left, t.at = rate, 0, t.env.Monotonic()
	}
}

// fill adds what has come since the last look. mu is held.
func (t *throttle) fill() {
	now := t.env.Monotonic()
	t.left = min(t.left+float64(t.rate)*(now-t.at).Seconds(), float64(t.rate)*t.window.Seconds())
	t.at = now
}

// helping is the least that is worth a request. mu is held.
func (t *throttle) helping() float64 { return max(float64(t.rate)*t.window.Seconds()/10, 1) }

// room is how many bytes may be copied now, 0 if it is too early for more.
func (t *throttle) room() int64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.rate == unthrottled {
		return unthrottled
	}
	if t.fill(); t.left < t.helping() {
		return 0
	}
	return int64(min(t.left, 1<<62)) // a rate near the largest number gives more in a window than fits
}

// wait is how long there is no room, 0 if there is some.
func (t *throttle) wait() time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.rate == unthrottled {
		return 0
	}
	t.fill()
	lacking := t.helping() - t.left
	switch {
	case lacking <= 0:
		return 0
	case t.rate <= 0:
		return t.window // until somebody changes the rate
	}
	return min(time.Duration(lacking/float64(t.rate)*float64(time.Second))+time.Millisecond, t.window)
}

// copied takes bytes from the account.
func (t *throttle) copied(n int) {
	if n == 0 {
		return
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.rate == unthrottled {
		return
	}
	t.fill()
	// Replicas that are in step are counted and never held: what they take beyond the rate must not hold the others for ever.
	t.left = max(t.left-float64(n), -float64(t.rate)*t.memory.Seconds())
}

// throttles are those of a broker: for copies from here, for copies to here, and for moves between its log directories. Which replicas the first
// two are about is noted in the partitions.
type throttles struct {
	leader, follower, moves *throttle
}

func newThrottles(e env.Env, cfg *Config) throttles {
	one := func() *throttle { return newThrottle(e, cfg.ThrottleWindow, cfg.ThrottleWindows) }
	return throttles{one(), one(), newThrottle(e, cfg.MoveWindow, cfg.MoveWindows)}
}

// configure takes the rates from the settings of this broker, or else from those of all brokers.
func (t throttles) configure(img *image.Image, broker int32) {
	own, all := img.Configs.Get(image.ResourceBroker, strconv.Itoa(int(broker))), img.Configs.Get(image.ResourceBroker, "")
	rate := func(key string) int64 {
		text, ok := own[key]
		if !ok {
			text = all[key]
		}
		if n, err := strconv.ParseInt(text, 10, 64); err == nil {
			return n
		}
		return unthrottled
	}
	t.leader.setRate(rate("leader.replication.throttled.rate"))
	t.follower.setRate(rate("follower.replication.throttled.rate"))
	t.moves.setRate(rate(moveThrottle))
}

// isThrottled reports whether a topic's list of throttled replicas, "*" or partition:broker pairs, has the replica of a broker.
func isThrottled(settings config.Topic, key string, partition, broker int32) bool {
	list := settings.List(key)
	return slices.Contains(list, "*") || slices.ContainsFunc(list, func(s string) bool {
		p, b, _ := strings.Cut(strings.TrimSpace(s), ":")
		return p == strconv.Itoa(int(partition)) && b == strconv.Itoa(int(broker))
	})
}
