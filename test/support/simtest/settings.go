package simtest

import (
	"log/slog"
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/sim"
)

func Number(t testing.TB, name string, dflt int) int {
	s := os.Getenv(name)
	if s == "" {
		return dflt
	}
	n, err := strconv.Atoi(s)
	if err != nil {
		t.Fatalf("%s: %v", name, err)
	}
	return n
}

// EagerCompaction are the topic configs under which a tombstone is gone within about a second.
var EagerCompaction = []string{
	"cleanup.policy=compact", "delete.retention.ms=300", "segment.ms=200", "min.cleanable.dirty.ratio=0.001",
}

// BatchFrom returns the batch that holds an offset, or else the next one. It returns nil if none is readable.
func BatchFrom(log replica.Log, offset int64) record.Batch {
	region, err := log.Read(offset, 1, true, log.EndOffset())
	if err != nil {
		return nil
	}
	defer region.Release()
	b, err := region.Bytes()
	if err != nil {
		return nil
	}
	batch, _, err := record.Next(b)
	if err != nil {
		return nil
	}
	return batch
}

func ThreeBrokers(settings ...string) sim.Layout {
	return sim.Layout{Controllers: 1, Brokers: 3, Settings: settings}
}

// Patient makes the kernel retransmit for longer than any request waits, as Linux does.
func Patient(f envsim.NetworkFaults) envsim.NetworkFaults {
	f.DeadAfter = 15 * time.Minute
	return f
}

func AttrsOf(line slog.Record) (attrs []slog.Attr) {
	line.Attrs(func(a slog.Attr) bool { attrs = append(attrs, a); return true })
	return attrs
}

// WithDefaultTimeouts undoes the short timeouts of the simulator's members.
func WithDefaultTimeouts(l sim.Layout) sim.Layout {
	l.Settings = append(l.Settings, "broker.session.timeout.ms=9000", "broker.heartbeat.interval.ms=2000",
		"replica.lag.time.max.ms=30000", "replica.fetch.backoff.ms=1000")
	return l
}

const TestReserve = 1 << 20

// LeaveFree does to the members' disks what another program would by filling or freeing them.
func LeaveFree(t testing.TB, bytes int64, members ...*sim.Member) {
	for _, m := range members {
		disk := m.Machine.Disk()
		faults := disk.Faults()
		faults.Capacity = 1 << 40
		disk.SetFaults(faults)
		total, free, err := m.Machine.FS().Usage(sim.FirstDir)
		if err != nil {
			t.Fatal(err)
		}
		faults.Capacity = total - free + bytes
		disk.SetFaults(faults)
	}
}

func CreateOn(topic string, replicas []int32) *protocol.CreateTopicsRequest {
	return &protocol.CreateTopicsRequest{TimeoutMs: 4000, Topics: []protocol.CreateTopicsRequestCreatableTopic{{
		Name: topic, NumPartitions: -1, ReplicationFactor: -1,
		Assignments: []protocol.CreateTopicsRequestCreatableReplicaAssignment{{BrokerIds: replicas}},
	}}}
}

var ControllersDefaults = []string{"num.partitions=5", "default.replication.factor=2"}

// LongestTopic has the greatest length that the name of a topic may have.
var LongestTopic = strings.Repeat("n", 249)
