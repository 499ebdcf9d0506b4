package sim_test

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/protocol"
	. "github.com/ottla-io/ottla/internal/sim"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// liveBytes returns the live heap by allocating function, without the simulator's own disks and traces.
func liveBytes() map[string]int64 {
	for range 3 { // pools empty over two cycles, and the profile lags by one
		runtime.GC()
	}
	n, _ := runtime.MemProfile(nil, false)
	records := make([]runtime.MemProfileRecord, n+100)
	n, _ = runtime.MemProfile(records, false)
	live := map[string]int64{}
	for _, r := range records[:n] {
		for frames, more := runtime.CallersFrames(r.Stack()), true; more; {
			var f runtime.Frame
			f, more = frames.Next()
			if _, name, ours := strings.Cut(f.Function, "/ottla/internal/"); ours {
				if !strings.HasPrefix(name, "sim.") && !strings.HasPrefix(name, "env/sim.") {
					live[name] += r.InUseBytes()
				}
				break
			}
		}
	}
	return live
}

// Three nodes keep nothing of short-lived topics, producers, groups and transactional ids. The test
// measures the whole process, so it must not be parallel.
func TestHeapIsSteadyUnderChurn(t *testing.T) {
	thorough.Only(t)
	const minutes = 25
	defer func(rate int) { runtime.MemProfileRate = rate }(runtime.MemProfileRate)
	runtime.MemProfileRate = 256
	c, err := NewClusterOf(1, envsim.Options{}, Layout{Controllers: 3, Brokers: 3, Combined: true, Settings: []string{
		"producer.id.expiration.ms=10000", "producer.id.expiration.check.interval.ms=10000", "transactional.id.expiration.ms=10000",
		"transaction.remove.expired.transaction.cleanup.interval.ms=10000", "transaction.state.log.num.partitions=2",
		"offsets.retention.minutes=1", "offsets.retention.check.interval.ms=10000",
		"connections.max.idle.ms=300000", // the simulator's idle timer keeps a closed connection until it fires
	}})
	if err == nil {
		err = c.StartAll()
	}
	if err != nil {
		t.Fatal(err)
	}
	var live [2]map[string]int64
	for phase := range live {
		c.RunFor(time.Duration(phase) * time.Hour) // a broker remembers a deleted topic that long, for its kept records
		for round := range 30 * minutes {
			churnOnce(t, c, fmt.Sprint("n", phase, "-", round))
		}
		c.RunFor(7 * time.Minute)
		live[phase] = liveBytes()
	}
	var growth int64
	var lines []string
	for name, n := range live[1] {
		if growth += n; n > live[0][name]+2000 {
			lines = append(lines, fmt.Sprintf("%9d %s", n-live[0][name], name))
		}
	}
	for _, n := range live[0] {
		growth -= n
	}
	slices.Sort(lines)
	t.Logf("%d bytes more after %d rounds:\n%s", growth, 30*minutes, strings.Join(lines, "\n"))
	if perRound := growth / int64(30*minutes); perRound > 100 {
		t.Errorf("the heap grows by %d bytes a round", perRound)
	}
	runtime.KeepAlive(c)
}

func churnOnce(t *testing.T, c *Cluster, name string) {
	if err := c.CreateTopic(name, 1, 3); err != nil {
		t.Fatal(err)
	}
	w := NewPlainProducer(c, "w", name, 0)
	w.Start()
	c.RunFor(200 * time.Millisecond)
	w.Stop = true
	commit := protocol.NewOffsetCommitRequest()
	commit.GroupId, commit.Topics = name, []protocol.OffsetCommitRequestTopic{{Name: name, Partitions: []protocol.OffsetCommitRequestPartition{{}}}}
	for _, m := range c.Brokers() { // one of them is the coordinator
		for _, r := range []struct {
			protocol.Request
			version int16
		}{
			{&protocol.FindCoordinatorRequest{CoordinatorKeys: []string{name}}, 4},
			{&protocol.FindCoordinatorRequest{KeyType: 1, CoordinatorKeys: []string{name}}, 4},
			{&protocol.InitProducerIdRequest{TransactionalId: &name, TransactionTimeoutMs: 1000, ProducerId: -1, ProducerEpoch: -1}, 4},
			{commit, 8},
		} {
			if _, err := c.Request(m, r.Request, r.version); err != nil {
				t.Fatal(err)
			}
		}
	}
	if _, err := c.Request(c.Broker(-1), &protocol.DeleteTopicsRequest{TopicNames: []string{name}, TimeoutMs: 5000}, 5); err != nil {
		t.Fatal(err)
	}
	c.RunFor(1800 * time.Millisecond)
	for _, m := range c.Brokers() {
		m.Node.Replicas().TakeBusyTopics() // as package inspect does on each node outside the simulator
	}
}
