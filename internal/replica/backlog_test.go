package replica

import (
	"errors"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/storage/stall"
)

func TestConsumersDoNotJoinAFullBacklogOfReads(t *testing.T) {
	w := newWorld(t)
	w.replay(brokerRecord(1), brokerRecord(2))
	p, bytes := w.create("t", 1, 1, 2), len(records(5000)) // too large to be kept in memory
	w.produce("t", AcksLeader, time.Second, 5000)
	w.fetch(2, 0, 0, part("t", 5000))
	meter, isReported := w.logs.Stalls.Meter("/logs"), false
	w.logs.Stalls.OnReadBacklog(func(_ string, isFull bool) { isReported = isFull })
	for range stall.MaxReads {
		meter.BeginRead()
	}
	short, long := w.fetch(-1, time.Second, 1, part("t", 0)), w.fetch(-1, 3*time.Second, 1, part("t", 0))
	w.fetch(2, 0, 0, part("t", 0)).check(t, 0, nil, 5000, bytes)
	byTime := OffsetQuery{CurrentLeaderEpoch: -1, Client: true}
	if _, err := p.FindOffset(byTime); err != nil {
		t.Errorf("a search by time beside a replay: %v", err)
	}
	for range stall.MaxSearches - stall.MaxReads {
		meter.BeginRead()
	}
	if _, err := p.FindOffset(byTime); !errors.Is(err, kerr.OffsetNotAvailable) {
		t.Errorf("a search by time behind too many others: %v", err)
	}
	for range stall.MaxSearches - stall.MaxReads {
		meter.EndRead()
	}
	w.sim.RunFor(2 * time.Second)
	short.check(t, 0, nil, 5000, 0)
	if !isReported {
		t.Error("the backlog is not reported")
	}
	meter.EndRead()
	w.sim.RunFor(3 * stall.Hung)
	long.check(t, 0, nil, 5000, 0) // the goroutine that ends the wait serves others too, so it leaves the disk alone
	w.fetch(-1, time.Second, 1, part("t", 0)).check(t, 0, nil, 5000, bytes)
	if isReported {
		t.Error("the backlog is still reported")
	}
}

func TestProducersDoNotJoinAFullBacklogOfAHungDisk(t *testing.T) {
	w := newWorld(t)
	w.replay(brokerRecord(1))
	w.create("t", 1, 1)
	meter := w.logs.Stalls.Meter("/logs")
	var last stall.Generation
	for range stall.MaxAppends {
		last = meter.Begin()
	}
	w.produce("t", AcksLeader, time.Second, 1).check(t, nil, 0) // the disk is only busy
	w.sim.RunFor(stall.Hung + time.Second)
	w.produce("t", AcksLeader, time.Second, 1).check(t, kerr.NotEnoughReplicas, -1)
	w.produce("t", AcksNone, time.Second, 1).check(t, nil, 1) // this producer would not retry
	meter.End(last)
	w.produce("t", AcksLeader, time.Second, 1).check(t, nil, 2)
}
