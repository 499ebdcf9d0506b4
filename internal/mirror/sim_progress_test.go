package mirror_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/protocol"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// TestProgressSeeds checks that a resumed mirror catches up in time, beside one or two nuisances that never
// stop in its cluster. 28 seeds in a row try every set. Package sim has the same test for other work.
func TestProgressSeeds(t *testing.T) {
	first, n := Number(t, "OTTLA_SIM_FIRST", 0), Number(t, "OTTLA_SIM_SEEDS", 1)
	for seed := first; seed < first+n; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { progressOfCatchUp(t, uint64(seed), (SlowFsyncs | TopicsComeAndGo).After(seed)) })
	}
}

func progressOfCatchUp(t *testing.T, seed uint64, set Nuisance) {
	const segments = 10
	r := newMirrorRun(t, seed, OneNode(), WithDefaultTimeouts(Layout{Controllers: 3, Brokers: 4, Settings: []string{"default.replication.factor=3", NuisanceReserve}}))
	r.Must(r.Src.CreateTopic("t", 1, 1, "internal.segment.bytes=1000"))
	r.Must(r.create(r.spec("t"))) // that needs all brokers
	r.awaitSame("t")
	r.Must(r.do(protocol.MirrorPause))
	r.RunFor(time.Second)
	for i := range segments {
		r.Produce(r.Src, "t", fmt.Sprintf("key=%0600d", i))
	}
	clients := &WorkloadRun{Cluster: r.Dst}
	t.Cleanup(func() {
		for _, stop := range clients.Stops {
			stop()
		}
	})
	nuisances := clients.Afflict(set)
	r.Await(func() error { return r.do(protocol.MirrorResume) })
	// The leader starts to fetch at its next tick, and retries a failure at the one after.
	const tick = time.Second
	bound := 2*tick + r.Dst.Broker(1).Config.Duration("replica.fetch.backoff.ms") + nuisances.Cost(20+2*segments, 30+5*segments)
	took, err := nuisances.Within(bound, func() bool { return r.sameRecords("t") == nil })
	r.Must(err)
	t.Logf("took %v of %v, beside %v", took.Round(time.Millisecond), bound.Round(time.Millisecond), set)
}
