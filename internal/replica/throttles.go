package replica

import (
	"strconv"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/replica/throttle"
)

// throttles are a broker's three limits on the rate of copying replicas. Each Partition knows
// whether the leader and follower throttles apply to it.
type throttles struct {
	leader   *throttle.Throttle // replication from this broker
	follower *throttle.Throttle // replication to this broker
	moves    *throttle.Throttle // moves between this broker's log directories
}

func newThrottles(e env.Env, cfg *Config) throttles {
	return throttles{
		leader:   throttle.New(e, cfg.ThrottleWindow, cfg.ThrottleWindows),
		follower: throttle.New(e, cfg.ThrottleWindow, cfg.ThrottleWindows),
		moves:    throttle.New(e, cfg.MoveWindow, cfg.MoveWindows),
	}
}

// configure takes the rates from this broker's dynamic configs, or else from the cluster defaults.
func (t throttles) configure(img *image.Image, broker int32) {
	overrides := img.Configs.Get(image.ResourceBroker, strconv.Itoa(int(broker)))
	defaults := img.Configs.Get(image.ResourceBroker, "")
	rate := func(key string) int64 {
		text, ok := overrides[key]
		if !ok {
			text = defaults[key]
		}
		if n, err := strconv.ParseInt(text, 10, 64); err == nil {
			return n
		}
		return throttle.Unlimited
	}
	t.leader.SetRate(rate("leader.replication.throttled.rate"))
	t.follower.SetRate(rate("follower.replication.throttled.rate"))
	t.moves.SetRate(rate("replica.alter.log.dirs.io.max.bytes.per.second"))
}

// FollowerThrottle returns the limit on replication to this broker.
func (m *Manager) FollowerThrottle() *throttle.Throttle { return m.throttles.follower }

// FollowerThrottled reports whether the FollowerThrottle applies to this replica.
func (p *Partition) FollowerThrottled() bool { return p.followerThrottled.Load() }
