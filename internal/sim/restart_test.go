package sim_test

import (
	"testing"
	"time"

	envsim "github.com/ottla-io/ottla/internal/env/sim"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// A controlled shutdown hands over leaderships, so a producer waits no longer than a metadata
// refresh.
func TestControlledShutdownDoesNotStallProducers(t *testing.T) {
	first := uint64(Number(t, "OTTLA_SIM_FIRST", 1))
	for seed := first; seed < first+uint64(Number(t, "OTTLA_SIM_SEEDS", 10)); seed++ {
		r, err := newClusterRun(seed, 1, 3)
		if err != nil {
			t.Fatal(err)
		}
		r.RunFor(2 * time.Second)
		for _, m := range r.Brokers() {
			for _, w := range r.writers {
				w.MaxAckLatency = 0
			}
			if err := r.Shutdown(m); err != nil {
				t.Fatalf("seed %d: %v", seed, err)
			}
			r.RunFor(time.Second)
			r.Restart(m)
			if !r.RunUntil(time.Minute, func() bool { return r.AllRunning() && r.AllInSync() }) {
				t.Fatalf("seed %d: not whole after a restart: %s", seed, r.unsettled())
			}
			for _, w := range r.writers {
				if w.MaxAckLatency > time.Second {
					r.Report(t.Output(), Number(t, "OTTLA_SIM_TRACE", 50))
					t.Fatalf("seed %d: while %s was restarted %s waited %s for an acknowledgement", seed, m.Name, w.Name, w.MaxAckLatency)
				}
			}
			r.RunFor(time.Second)
		}
		if err := r.settle(); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

// A restarted broker owns its directories and ports, which proves that its previous incarnation is
// dead. It rejoins long before the old session of three seconds expires.
func TestKilledBrokersAreBackAtOnce(t *testing.T) {
	for seed := uint64(1); seed <= 10; seed++ {
		r, err := newClusterRun(seed, 1, 3)
		if err != nil {
			t.Fatal(err)
		}
		r.RunFor(2 * time.Second)
		for _, m := range r.Brokers() {
			before := r.Now()
			m.Machine.Kill()
			r.Restart(m)
			if !r.RunUntil(time.Minute, func() bool { return r.AllRunning() }) {
				t.Fatalf("seed %d: %s does not run: %s", seed, m.Name, r.unsettled())
			}
			if took := r.Now() - before; took > time.Second {
				r.Report(t.Output(), 50)
				t.Fatalf("seed %d: %s took part again after %s", seed, m.Name, took)
			}
			if !r.RunUntil(time.Minute, r.AllInSync) {
				t.Fatalf("seed %d: not whole after %s was killed: %s", seed, m.Name, r.unsettled())
			}
			r.RunFor(time.Second)
		}
		if err := r.settle(); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
	}
}

// A quorum leader that is shutting down exits as soon as it learns of its successor.
func TestLeaderLeavesWhenAnotherLeads(t *testing.T) {
	for seed := uint64(1); seed <= 10; seed++ {
		c, err := NewCluster(seed, envsim.Options{}, 3, 0)
		if err != nil {
			t.Fatal(err)
		}
		if err := c.StartAll(); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		var leader int32
		if !c.RunUntil(time.Minute, func() bool { leader = c.Members[0].Node.Quorum().LeaderAndEpoch().LeaderID; return leader > 0 }) {
			t.Fatalf("seed %d: nobody leads", seed)
		}
		begin := c.Now()
		if err := c.Shutdown(c.Members[leader-FirstController]); err != nil {
			t.Fatalf("seed %d: %v", seed, err)
		}
		if took := c.Now() - begin; took > time.Second {
			t.Errorf("seed %d: controller %d led, and took %s to stop", seed, leader, took)
		}
	}
}
