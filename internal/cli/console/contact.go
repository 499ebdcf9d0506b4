package console

import (
	"net"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// contact is a hook that tells a quiet topic from a cluster that the consumer has never reached.
type contact struct{ hasConnected, hasFailed atomic.Bool }

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (c *contact) OnBrokerConnect(_ kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if err != nil {
		c.hasFailed.Store(true)
		return
	}
	c.hasConnected.Store(true)
}

func (c *contact) hasOnlyFailed() bool { return c.hasFailed.Load() && !c.hasConnected.Load() }
