package sim_test

import (
	"testing"
	"time"

	. "github.com/ottla-io/ottla/internal/sim"
)

func TestARestartedBrokerLeadsOnlyAfterTheDelay(t *testing.T) {
	r := newElectionRun(t, Layout{Controllers: 1, Brokers: 2, Settings: []string{
		"auto.leader.rebalance.enable=true", "leader.imbalance.check.interval.seconds=1", "ottla.leader.rebalance.delay.ms=20000",
	}})
	preferred := r.replicas[0]
	r.must(r.Shutdown(preferred))
	r.start(preferred)
	r.awaitInSync()
	leads := func() bool { return r.state().Leader == preferred.ID }
	r.expect(!r.RunUntil(10*time.Second, leads), "the broker leads before the delay has passed")
	r.expect(r.RunUntil(15*time.Second, leads), "the broker does not lead after the delay")
}
