package sim

import (
	"fmt"
	"path"
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/env"
	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
)

// The first leader returns with an uncommitted value at the offset where the second leader's epoch began. The third
// leader has copied the log after compaction had removed that offset. A throttle makes its first responses empty.
func TestUncommittedRecordInAGapOfTheLeader(t *testing.T) {
	for _, streaming := range []string{"true", "false"} {
		for _, rate := range []string{"0", "1000000"} {
			t.Run("streaming="+streaming+"/throttle="+rate, func(t *testing.T) {
				configs := append([]string{"min.insync.replicas=1", "leader.replication.throttled.replicas=*"}, eagerCompaction...)
				r := newTableRun(t, 1, configs, "ottla.replica.streaming.enable="+streaming)
				watch := newInvariantChecker(r.Cluster)
				first, second, third := r.roles()
				r.do(func(a *actor) { r.put(a, "key", "acknowledged", false) })
				r.RunFor(6 * time.Second) // for a checkpoint of the high watermark
				r.must(r.Shutdown(third))
				r.Cut(first.name, second.name)
				r.appendUncommitted(first, "key")
				r.Kill(first)
				r.traffic(15 * time.Second)
				r.Heal(first.name, second.name)
				r.Restart(third)
				r.await("the copy", func() bool { return len(r.newestImage().Topics.Partition(workloadTopic, 0).ISR) == 2 })
				if r.logOf(third).EpochAt(1) == r.logOf(second).EpochAt(1) {
					t.Fatal("inconclusive: the copy knows where the second epoch began")
				}
				r.must(r.Shutdown(second))
				r.throttleLeader(third, rate)
				r.Restart(first)
				r.RunFor(15 * time.Second)
				r.throttleLeader(third, "1000000")
				r.Restart(second)
				r.awaitInSync()
				r.must(watch.err)
				r.must(r.compareTables())
				if n := r.raised(condition.RecopyingReplica); n > 0 {
					t.Errorf("%d replicas have copied the whole log again", n)
				}
			})
		}
	}
}

// A follower returns without its high watermark, and gets no records. If the leader's disk died now, it would have
// the only copy of each value.
func TestUnverifiedFollowerKeepsWhatTheLeaderHas(t *testing.T) {
	if end := endAfterReturn(t, func(*tableRun, *Member) {}); end != 3 {
		t.Errorf("the follower's log ends at %d, want 3: only its last record is in a gap of the leader", end)
	}
}

func TestUnverifiedFollowerKeepsWhatTheLeaderCannotRead(t *testing.T) {
	for name, damage := range map[string]func(*tableRun, *Member){
		"I/O errors": func(_ *tableRun, m *Member) { m.machine.Disk().SetFaults(envsim.DiskFaults{ReadError: 1}) },
		"a batch that ends beyond its file": func(r *tableRun, m *Member) {
			r.editFile(m, r.segmentFile(m, 0)+".log", flipBit(0, 9, 1))
		},
	} {
		for _, repair := range []string{"true", "false"} {
			if end := endAfterReturn(t, damage, "ottla.log.repair.enable="+repair); end != 4 {
				t.Errorf("%s, repair=%s: the follower's log ends at %d, want 4: it has the only readable copy", name, repair, end)
			}
		}
	}
}

// A later batch of the same epoch proves that the leader has had the follower's records.
func TestGapWithinAnEpochNeedsNoTruncation(t *testing.T) {
	r, away := returnToGap(t, func(r *tableRun, _ *Member) {
		r.do(func(a *actor) { r.put(a, "later", "acknowledged", false) })
	}, func(*tableRun, *Member) {})
	if end, saved := r.logOf(away).EndOffset(), r.savedOffsets(away); end != 4 || len(saved) > 0 {
		t.Errorf("the follower's log ends at %d, and it has saved %v, want 4 and nothing", end, saved)
	}
}

func TestUnverifiedFollowerSavesWhatTheLeaderHasLost(t *testing.T) {
	r, away := returnToGap(t, func(*tableRun, *Member) {}, func(r *tableRun, m *Member) {
		file := r.segmentFile(m, 0)
		r.whileDown(m, func() { r.editFile(m, file+".log", func(b []byte) []byte { return b[:batchStart(b, 1)] }) })
	})
	if end, saved := r.logOf(away).EndOffset(), r.savedOffsets(away); end != 1 || !slices.Equal(saved, []int64{1, 2, 3}) {
		t.Errorf("the follower's log ends at %d, and it has saved %v, want 1 and the other three records", end, saved)
	}
}

func TestUnverifiedFollowerWaitsForSpace(t *testing.T) {
	r, away := returnToGap(t, func(r *tableRun, away *Member) {
		(&diskRun{tableRun: r}).leaveFree(1<<20, away)
	}, func(*tableRun, *Member) {}, "ottla.log.disk.reserve.bytes=2000000")
	if end, saved := r.logOf(away).EndOffset(), r.savedOffsets(away); end != 4 || len(saved) > 0 {
		t.Errorf("the follower's log ends at %d, and it has saved %v, want 4 and nothing", end, saved)
	}
	(&diskRun{tableRun: r}).leaveFree(1<<30, away)
	r.RunFor(30 * time.Second)
	if end, saved := r.logOf(away).EndOffset(), r.savedOffsets(away); end != 3 || !slices.Equal(saved, []int64{3}) {
		t.Errorf("with space, the follower's log ends at %d, and it has saved %v, want 3 and its last record", end, saved)
	}
}

func TestUnverifiedFollowerKeepsWhatItCannotSave(t *testing.T) {
	r, away := returnToGap(t, func(r *tableRun, away *Member) {
		r.editFile(away, path.Join(firstDir, workloadTopic+"-0", "00000000000000000000.log"), func(b []byte) []byte {
			b[len(b)-2] ^= 1
			return b
		})
	}, func(*tableRun, *Member) {}, "ottla.log.repair.enable=false")
	if end, saved := r.logOf(away).EndOffset(), r.savedOffsets(away); end != 4 || len(saved) > 0 {
		t.Errorf("the follower's log ends at %d, and it has saved %v, want 4 and nothing", end, saved)
	}
}

// savedOffsets returns the base offsets of the batches in a replica's *.unverified files.
func (r *tableRun) savedOffsets(m *Member) (offsets []int64) {
	dir := r.logOf(m).Dir()
	entries, err := m.machine.FS().ReadDir(dir)
	r.must(err)
	for _, e := range entries {
		if path.Ext(e.Name()) != ".unverified" {
			continue
		}
		data, err := env.ReadFile(m.machine.FS(), path.Join(dir, e.Name()))
		r.must(err)
		for len(data) > 0 {
			batch, rest, err := record.NextStored(data)
			r.must(err)
			r.must(batch.CheckCRC())
			offsets = append(offsets, batch.BaseOffset())
			data = rest
		}
	}
	return offsets
}

// endAfterReturn returns how many of its four records such a follower keeps.
func endAfterReturn(t *testing.T, damageLeader func(*tableRun, *Member), settings ...string) int64 {
	r, away := returnToGap(t, func(*tableRun, *Member) {}, damageLeader, settings...)
	return r.logOf(away).EndOffset()
}

// returnToGap stops a follower that has four records, and passes it to onceAway. Before it returns, the leader epoch
// ends, and the new leader's cleaner removes the second and the fourth record.
func returnToGap(t *testing.T, onceAway, damageLeader func(*tableRun, *Member), settings ...string) (*tableRun, *Member) {
	configs := append([]string{"leader.replication.throttled.replicas=*"}, eagerCompaction...)
	r := newTableRun(t, 1, configs, append(settings, "ottla.replica.streaming.enable=false")...)
	first, second, away := r.roles()
	r.whileDown(away, func() { r.must(r.configure(away, "log.cleaner.backoff.ms=999999")) })
	r.RunFor(5 * time.Second)
	r.awaitInSync()
	r.do(func(a *actor) {
		for _, key := range []string{"a", "traffic", "b", "traffic"} {
			r.put(a, key, "acknowledged", false)
		}
	})
	checkpoint := path.Join(path.Dir(r.logOf(away).Dir()), "replication-offset-checkpoint")
	r.whileDown(away, func() {
		r.must(away.machine.FS().RemoveAll(checkpoint))
		onceAway(r, away)
		r.traffic(time.Second)
		r.whileDown(first, func() {})
		r.RunFor(5 * time.Second)
		r.traffic(5 * time.Second)
		r.throttleLeader(second, "0")
		r.must(r.Shutdown(first))
		damageLeader(r, second)
	})
	r.RunFor(10 * time.Second)
	return r, away
}

// appendUncommitted gives a record to a leader that is cut off from a follower in its ISR.
func (r *tableRun) appendUncommitted(leader *Member, key string) {
	b := record.NewBuilder(0, record.None)
	b.Append(leader.machine.Now().UnixMilli(), []byte(key), []byte("uncommitted"))
	batch, err := b.Build()
	r.must(err)
	_, err = r.request(leader, &protocol.ProduceRequest{Acks: -1, TimeoutMs: 10, TopicData: []protocol.ProduceRequestTopicProduceData{
		{Name: workloadTopic, PartitionData: []protocol.ProduceRequestPartitionProduceData{{Records: batch}}},
	}}, 9)
	r.must(err)
	r.must(r.logOf(leader).Flush())
}

func (r *tableRun) throttleLeader(m *Member, rate string) {
	_, err := r.request(m, &protocol.IncrementalAlterConfigsRequest{Resources: []protocol.IncrementalAlterConfigsRequestAlterConfigsResource{{
		ResourceType: image.ResourceBroker, ResourceName: fmt.Sprint(m.ID),
		Configs: []protocol.IncrementalAlterConfigsRequestAlterableConfig{{Name: "leader.replication.throttled.rate", Value: &rate}},
	}}}, 1)
	r.must(err)
}
