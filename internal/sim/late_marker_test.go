package sim

import (
	"fmt"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	envsim "github.com/ottla-io/ottla/internal/env/sim"
)

// TestLateMarkerSeeds delays what brokers send each other for longer than a request waits. The producers
// keep their epoch from one transaction to the next, as librdkafka does, so a marker that takes effect after
// its retry ends the wrong transaction. Odd seeds cut links, and the kernel retransmits afterwards. Even
// seeds hold up what has already left the sender.
func TestLateMarkerSeeds(t *testing.T) {
	first, n := number(t, "OTTLA_SIM_FIRST", 1), number(t, "OTTLA_SIM_SEEDS", 2)
	for seed := first; seed < first+n; seed++ {
		o := envsim.Options{TraceLength: number(t, "OTTLA_SIM_TRACE", 0), Network: patient(goodNetwork())}
		c, err := NewClusterOf(uint64(seed), o, withDefaultTimeouts(threeBrokers("request.timeout.ms=1000")))
		if err != nil {
			t.Fatal(err)
		}
		r := &workloadRun{Cluster: c}
		r.faults = func() {
			for range 20 {
				r.delayBetweenBrokers(seed%2 == 0)
			}
		}
		if err := r.play([]string{group.OffsetsTopic, txn.StateTopic}, steadyEpochWorkload); err != nil {
			c.Report(t.Output(), number(t, "OTTLA_SIM_TRACE", 20))
			t.Fatalf("seed %d: %v", seed, err)
		}
		if n := c.Counted("committed transaction"); n < 10 {
			t.Errorf("seed %d has only %d commits", seed, n)
		}
	}
}

func (r *workloadRun) delayBetweenBrokers(afterSending bool) {
	from, to, d := r.broker(-1), r.broker(-1), r.Crashes.Between(time.Second, 3*time.Second)
	if afterSending {
		r.Stall(from.name, to.name, 0.3, d)
	} else {
		r.Cut(from.name, to.name)
	}
	r.RunFor(d)
	r.HealAll()
	r.RunFor(time.Second)
}

func steadyEpochWorkload(r *workloadRun) func(*actor) error {
	ids := []string{"a", "b", "c", "d", "e", "f"}
	l := &ledger{commitSent: map[string]bool{}}
	for _, id := range ids {
		r.spawn(fmt.Sprint("counter ", id), func(a *actor) { (&counter{actor: a, ledger: l, id: id, keepsEpoch: true}).run() })
	}
	readers := make([]committedReader, workloadPartitions)
	for p := range readers {
		readers[p] = committedReader{partition: int32(p), open: map[int64]bool{}}
	}
	return func(a *actor) error { return l.check(a, ids, readers) }
}
