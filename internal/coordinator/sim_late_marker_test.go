package coordinator_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	envsim "github.com/ottla-io/ottla/internal/env/sim"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// TestLateMarkerSeeds delays what brokers send each other for longer than a request waits. The producers
// keep their epoch from one transaction to the next, as librdkafka does, so a marker that takes effect after
// its retry ends the wrong transaction. Odd seeds cut links, and the kernel retransmits afterwards. Even
// seeds hold up what has already left the sender.
func TestLateMarkerSeeds(t *testing.T) {
	first, n := Number(t, "OTTLA_SIM_FIRST", 1), Number(t, "OTTLA_SIM_SEEDS", 2)
	for seed := first; seed < first+n; seed++ {
		o := envsim.Options{TraceLength: Number(t, "OTTLA_SIM_TRACE", 0), Network: Patient(GoodNetwork())}
		c, err := NewClusterOf(uint64(seed), o, WithDefaultTimeouts(ThreeBrokers("request.timeout.ms=1000")))
		if err != nil {
			t.Fatal(err)
		}
		r := &WorkloadRun{Cluster: c}
		r.Faults = func() {
			for range 20 {
				delayBetweenBrokers(r, seed%2 == 0)
			}
		}
		if err := r.Play([]string{group.OffsetsTopic, txn.StateTopic}, steadyEpochWorkload); err != nil {
			c.Report(t.Output(), Number(t, "OTTLA_SIM_TRACE", 20))
			t.Fatalf("seed %d: %v", seed, err)
		}
		if n := c.Counted("committed transaction"); n < 10 {
			t.Errorf("seed %d has only %d commits", seed, n)
		}
	}
}

func delayBetweenBrokers(r *WorkloadRun, afterSending bool) {
	from, to, d := r.Broker(-1), r.Broker(-1), r.Crashes.Between(time.Second, 3*time.Second)
	if afterSending {
		r.Stall(from.Name, to.Name, 0.3, d)
	} else {
		r.Cut(from.Name, to.Name)
	}
	r.RunFor(d)
	r.HealAll()
	r.RunFor(time.Second)
}

func steadyEpochWorkload(r *WorkloadRun) func(*Actor) error {
	ids := []string{"a", "b", "c", "d", "e", "f"}
	l := &Ledger{CommitSent: map[string]bool{}}
	for _, id := range ids {
		r.Spawn(fmt.Sprint("counter ", id), func(a *Actor) { (&Counter{Actor: a, Ledger: l, ID: id, KeepsEpoch: true}).Run() })
	}
	readers := make([]CommittedReader, WorkloadPartitions)
	for p := range readers {
		readers[p] = CommittedReader{Partition: int32(p), Open: map[int64]bool{}}
	}
	return func(a *Actor) error { return l.Check(a, ids, readers) }
}
