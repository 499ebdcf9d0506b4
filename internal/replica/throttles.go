package replica

import (
	"strconv"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/replica/throttle"
)

// throttles are a broker's limits on the rate of copying replicas. Each Partition knows
// whether the leader and follower throttles apply to it.
type throttles struct {
	leader   *throttle.Throttle // replication from this broker
	follower *throttle.Throttle // replication to this broker
	moves    *throttle.Throttle // moves between this broker's log directories
	balancer *throttle.Throttle // the balancer's copies to this broker and between its directories
}

// balancerDebtSeconds is so long that even a low rate pays for a whole fetch response.
const balancerDebtSeconds = 3600

func newThrottles(e env.Env, cfg *Config) throttles {
	return throttles{
		leader:   throttle.New(e, cfg.ThrottleWindow, cfg.ThrottleWindows),
		follower: throttle.New(e, cfg.ThrottleWindow, cfg.ThrottleWindows),
		moves:    throttle.New(e, cfg.MoveWindow, cfg.MoveWindows),
		balancer: throttle.New(e, time.Second, balancerDebtSeconds),
	}
}

// configure takes the rates from this broker's dynamic configs, or else from the cluster defaults.
func (t throttles) configure(img *image.Image, cfg *Config) {
	overrides := img.Configs.Get(image.ResourceBroker, strconv.Itoa(int(cfg.NodeID)))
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
	if cfg.Balancer != nil {
		t.balancer.SetRate(cfg.Balancer.Rate(img))
	}
}

// FollowerThrottle returns the limit on replication to this broker.
func (m *Manager) FollowerThrottle() *throttle.Throttle { return m.throttles.follower }

// FollowerThrottled reports whether the FollowerThrottle applies to this replica.
func (p *Partition) FollowerThrottled() bool { return p.followerThrottled.Load() }
