package sim_test

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/protocol"
	. "github.com/ottla-io/ottla/internal/sim"
	"github.com/ottla-io/ottla/internal/uuid"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// withBroker2Away returns a cluster whose replicas have 100 records. Broker 2 has shut down.
func withBroker2Away(t *testing.T, brokers int, settings ...string) *leaderlessRun {
	t.Helper()
	r := newLeaderlessRun(t, 1, brokers, settings...)
	r.produce(100, -1)
	r.RunFor(time.Second)
	r.must(r.Shutdown(r.Broker(2)))
	r.awaitISR()
	return r
}

func TestAnEmptiedLogWaitsForTheMissingReplica(t *testing.T) {
	for name, empty := range map[string]func(r *leaderlessRun){
		"all disks are replaced": func(r *leaderlessRun) { r.emptyDisks(1) },
		"one disk is replaced":   func(r *leaderlessRun) { r.replaceDirs(1, SecondDir) },
		"the log is removed":     func(r *leaderlessRun) { r.removeLog(1) },
	} {
		t.Run(name, func(t *testing.T) {
			r := withBroker2Away(t, 2)
			if !strings.HasPrefix(r.log(1).Dir(), SecondDir) {
				r.moveLog(1)
			}
			r.must(r.Shutdown(r.Broker(1)))
			empty(r)
			for i, between := range []func(){
				func() { r.must(r.Shutdown(r.Broker(1))) },
				func() { r.Broker(1).Machine.Crash() },
				func() { r.moveLog(1); r.reboot(1) },
				func() {},
			} {
				r.start(1)
				r.RunFor(2 * electionWait)
				if leader := r.state().Leader; leader != image.NoLeader {
					t.Fatalf("broker %d leads after start %d", leader, i+1)
				}
				between()
			}
			r.start(2)
			r.awaitISR()
			r.wantOffsets("served", r.served(r.awaitLeader()), 0, 100)
		})
	}
}

// Broker 2 has reported the best log, and has stopped again. Its next start voids that report.
func TestTheBestLogMayReturnAfterTheWait(t *testing.T) {
	r := withBroker2Away(t, 3)
	r.reboot(1, 3)
	r.await("the loss of the leader", time.Minute, func() bool { return len(r.state().ISR) == 0 })
	r.loseFrom(60, 1, 3)
	r.start(2)
	r.RunFor(time.Second)
	r.must(r.Shutdown(r.Broker(2)))
	r.start(1, 3)
	r.RunFor(2 * electionWait)
	r.start(2)
	r.awaitISR()
	r.wantOffsets("served", r.served(r.awaitLeader()), 0, 100)
}

func TestAPartitionThatNeverHadRecordsDoesNotWait(t *testing.T) {
	r := newLeaderlessRun(t, 1, 2)
	r.must(r.Shutdown(r.Broker(2)))
	r.RunFor(10 * time.Second)
	for range 2 {
		r.Broker(1).Machine.Crash()
		r.start(1)
	}
	r.awaitLeader()
}

// electShortLog takes the records from an offset on from all brokers but 2, and waits until one of them leads.
func (r *leaderlessRun) electShortLog(end int64) {
	r.t.Helper()
	others := slices.DeleteFunc(slices.Clone(r.state().Replicas), func(id int32) bool { return id == 2 })
	r.reboot(others...)
	r.loseFrom(end, others...)
	r.start(others...)
	r.awaitISR()
}

func TestAFollowerSetsCommittedRecordsAside(t *testing.T) {
	for _, c := range []struct {
		name                  string
		brokers               int
		end                   int64 // of the leader's log
		newRecords            int
		hasStaleHighWatermark bool
		settings              []string
	}{
		{name: "the leader's log is shorter", brokers: 3, end: 60},
		{name: "the leader has new records at their offsets", brokers: 3, end: 60, newRecords: 50},
		{name: "the leader has lost all", brokers: 2, end: 0},
		{name: "without streams", brokers: 2, end: 65, settings: []string{withoutStreaming}},
		{name: "its high watermark is old", brokers: 2, end: 60, hasStaleHighWatermark: true},
		{name: "its high watermark is old, and another follower is in sync", brokers: 3, end: 60, hasStaleHighWatermark: true},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := newLeaderlessRun(t, 1, c.brokers, c.settings...)
			r.produce(100, -1)
			if c.hasStaleHighWatermark {
				r.reboot(2)
			} else {
				r.RunFor(time.Second)
				r.must(r.Shutdown(r.Broker(2)))
			}
			r.awaitISR()
			r.electShortLog(c.end)
			r.produce(c.newRecords, -1)
			r.start(2)
			r.awaitISR()
			r.wantOffsets("set aside", r.stored(2, setAside), c.end, 100)
			if got, want := r.log(2).EndOffset(), c.end+int64(c.newRecords); got != want || !r.has(2, condition.TruncatedRecords) {
				t.Errorf("the follower's log ends at %d, want %d; its conditions are %v", got, want, r.Broker(2).Node.Conditions().All())
			}
		})
	}
}

// The broker lists its directories for a deleted topic only if it may have stray logs.
func TestRecordsThatWereSetAsideGoWithTheirTopic(t *testing.T) {
	r := withBroker2Away(t, 2)
	r.electShortLog(60)
	r.Cut(r.Broker(1).Name, r.Broker(2).Name)
	r.start(2)
	logs := r.Broker(2).Node.Logs()
	logs.DeleteStraysOf(map[uuid.UUID]bool{{1}: true})
	r.RunFor(time.Second)
	r.wantOffsets("set aside at first", r.stored(2, setAside), 0, 0)
	r.Heal(r.Broker(1).Name, r.Broker(2).Name)
	r.awaitISR()
	r.wantOffsets("set aside", r.stored(2, setAside), 60, 100)
	logs.DeleteStraysOf(map[uuid.UUID]bool{r.log(2).TopicID(): true})
	r.RunFor(2 * time.Minute)
	r.wantOffsets("left", r.stored(2, setAside), 0, 0)
}

// Without the ELR feature, the last member of the ISR leads again, and the metadata shows no unclean election.
func TestTheHighWatermarkAloneMakesAFollowerSetRecordsAside(t *testing.T) {
	r := withBroker2Away(t, 2)
	r.must(disableELR(r.Cluster))
	r.reboot(1)
	r.emptyDisks(1)
	r.start(1)
	r.awaitLeader()
	r.start(2)
	r.awaitISR()
	r.wantOffsets("set aside", r.stored(2, setAside), 0, 100)
}

func TestTheConditionLastsUntilTheRecordsAreRemoved(t *testing.T) {
	r := withBroker2Away(t, 2)
	r.electShortLog(60)
	for range 2 {
		r.start(2)
		r.awaitISR()
		if all := r.Broker(2).Node.Conditions().All(); len(all) != 1 || all[0].Kind != condition.TruncatedRecords {
			t.Fatalf("the conditions are %v", all)
		}
		r.must(r.Shutdown(r.Broker(2)))
	}
	r.start(2)
	files := r.segments(2, setAside)
	if len(files) != 1 {
		t.Fatalf("the records were set aside in %v", files)
	}
	r.Broker(2).Machine.Do("remove", func() { r.must(r.Broker(2).Machine.FS().RemoveAll(files[0][:strings.LastIndex(files[0], "/")])) })
	r.await("the end of the condition", 2*time.Minute, func() bool { return !r.has(2, condition.TruncatedRecords) })
}

func TestAnOrdinaryLeaderChangeSetsNothingAside(t *testing.T) {
	r := withBroker2Away(t, 2)
	r.electShortLog(100) // an earlier unclean election does not count
	r.start(2)
	r.awaitISR()
	r.Cut("b1", "b2")
	r.produce(5, 1)
	r.reboot(1)
	r.awaitISR()
	r.HealAll()
	r.start(1)
	r.awaitISR()
	r.wantOffsets("the old leader's log", r.stored(1, inLog), 0, 100)
	r.wantOffsets("set aside", r.stored(1, setAside), 0, 0)
}

func TestAFollowerOnAFullDiskKeepsItsRecords(t *testing.T) {
	r := withBroker2Away(t, 2, fmt.Sprint("ottla.log.disk.reserve.bytes=", TestReserve))
	r.electShortLog(60)
	LeaveFree(t, TestReserve, r.Broker(2))
	r.start(2)
	r.RunFor(20 * time.Second)
	r.wantOffsets("on the full disk", r.stored(2, inLog), 0, 100)
	if !r.has(2, condition.TruncationBlocked) || len(r.state().ISR) != 1 {
		t.Fatalf("the ISR is %v, and the conditions are %v", r.state().ISR, r.Broker(2).Node.Conditions().All())
	}
	LeaveFree(t, 100*TestReserve, r.Broker(2))
	r.awaitISR()
	r.wantOffsets("set aside", r.stored(2, setAside), 60, 100)
	if r.has(2, condition.TruncationBlocked) {
		t.Error("the condition has outlasted its cause")
	}
}

// The power fails at each step from the start of the copy to the end of the truncation.
func TestAPowerCutWhileRecordsAreSetAsideLosesNone(t *testing.T) {
	r := withBroker2Away(t, 2)
	r.electShortLog(60)
	m := r.Broker(2)
	before, err := r.Clone(m)
	r.must(err)
	for step := 1; ; step += 3 {
		before.Machine.Disk().Copy(m.Machine)
		r.Restart(m)
		release := m.Machine.HoldJobs("set records aside")
		r.await("the start", time.Minute, func() bool { return m.Running })
		r.RunFor(time.Second)
		m.Machine.CrashAfter(step)
		release()
		r.await("the power cut or the truncation", time.Minute, func() bool { return !m.Machine.Alive() || r.log(2).EndOffset() == 60 })
		if m.Machine.Alive() {
			r.wantOffsets("set aside without a power cut", r.stored(2, setAside), 60, 100)
			return
		}
		r.start(2)
		r.awaitISR()
		r.wantOffsets(fmt.Sprint("set aside after a power cut at step ", step), r.stored(2, setAside), 60, 100)
		for _, name := range r.segments(2, setAside) {
			found := contents{}
			data, _ := m.Machine.Disk().ReadFile(name)
			if _, isIntact := found.addBatches(data); !isIntact || len(found) == 0 {
				t.Fatalf("step %d has left the unfinished copy %s", step, name)
			}
		}
		r.must(r.Shutdown(m))
	}
}

// electBroker2 takes the last ten records from the others, and starts all brokers. before changes the others' disks.
func (r *leaderlessRun) electBroker2(before func()) {
	r.t.Helper()
	others := slices.DeleteFunc(slices.Clone(r.state().Replicas), func(id int32) bool { return id == 2 })
	r.reboot(others...)
	r.loseFrom(90, others...)
	before()
	r.start(r.state().Replicas...)
	if leader := r.awaitLeader(); leader != 2 {
		r.t.Fatalf("the leader is %d, want 2", leader)
	}
}

const undeletedWarning = "Elected replicas that still have deleted records"

func TestAnElectedReplicaRepeatsTheDeletionThatItMissed(t *testing.T) {
	restart := func(r *leaderlessRun) {
		r.must(r.Shutdown(r.Broker(1)))
		r.start(1)
		r.awaitISR()
	}
	for _, c := range []struct {
		name         string
		brokers      int
		offset       int64
		later, fault func(r *leaderlessRun)
	}{
		{name: "at once", brokers: 3, offset: 55},
		{name: "the segments are gone", brokers: 2, offset: 50, later: func(r *leaderlessRun) {
			r.await("retention", time.Minute, func() bool { return r.log(1).LocalStartOffset() == 50 })
			restart(r)
			restart(r)
		}},
		{name: "the log has moved", brokers: 2, offset: 55, later: func(r *leaderlessRun) { r.moveLog(1) }},
		{name: "the leader has changed", brokers: 3, offset: 55, later: restart},
		{name: "only a follower knows", brokers: 3, offset: 55, fault: func(r *leaderlessRun) { r.emptyDisks(1) }},
	} {
		t.Run(c.name, func(t *testing.T) {
			r := withBroker2Away(t, c.brokers)
			r.must(r.deleteBelow(c.offset))
			if c.later != nil {
				c.later(r)
			}
			r.electBroker2(func() {
				if c.fault != nil {
					c.fault(r)
				}
			})
			r.wantOffsets("served", r.served(2), c.offset, r.log(2).HighWatermark())
			r.awaitISR()
			r.wantOffsets("served in sync", r.served(2), c.offset, 100)
			if r.warned(undeletedWarning) {
				t.Error("the controller asks for a deletion that is done")
			}
		})
	}
}

func TestAnElectedReplicaRepeatsNoDamage(t *testing.T) {
	loseFirstSegments := func(r *leaderlessRun) {
		for _, name := range r.segments(1, inLog)[:3] {
			r.removeSegment(1, name)
		}
	}
	leadWithDamage := func(r *leaderlessRun) {
		r.must(r.Shutdown(r.Broker(1)))
		loseFirstSegments(r)
		r.start(1)
		r.awaitISR()
		r.RunFor(2 * time.Minute) // all checkpoints are written again
	}
	for name, c := range map[string]struct{ earlier, fault func(r *leaderlessRun) }{
		"the first segments are lost":      {fault: loseFirstSegments},
		"they were lost in an earlier run": {earlier: leadWithDamage},
		"the log has moved since": {earlier: func(r *leaderlessRun) {
			leadWithDamage(r)
			r.moveLog(1)
		}},
		"the checkpoint is too high": {fault: func(r *leaderlessRun) {
			for _, dir := range []string{FirstDir, SecondDir} {
				r.must(r.Broker(1).Machine.Disk().WriteFile(dir+"/log-start-offset-checkpoint", []byte("0\n1\nt 0 35\n"), 0o644))
			}
		}},
	} {
		t.Run(name, func(t *testing.T) {
			r := withBroker2Away(t, 2)
			if c.earlier != nil {
				c.earlier(r)
			}
			r.electBroker2(func() {
				if c.fault != nil {
					c.fault(r)
				}
			})
			r.awaitISR()
			r.wantOffsets("served", r.served(2), 0, 100)
			if got, want := r.warned(undeletedWarning), r.log(1).StartOffset() > 0; got != want {
				t.Errorf("broker 1 starts at %d; the controller has warned: %t", r.log(1).StartOffset(), got)
			}
		})
	}
}

// Broker 3 deletes records, and is then away. An unclean election gives their offsets to new records.
func TestAnOldDeletionSparesNewRecordsAtItsOffsets(t *testing.T) {
	r := newLeaderlessRun(t, 1, 3)
	r.produce(20, -1)
	r.must(r.Shutdown(r.Broker(2)))
	r.produce(80, -1)
	r.must(r.deleteBelow(90))
	r.must(r.Shutdown(r.Broker(3)))
	r.awaitISR()
	r.reboot(1)
	r.emptyDisks(1)
	r.start(1, 2)
	r.awaitISR()
	live := r.produce(100, -1)
	r.RunFor(10 * time.Second)
	r.reboot(1, 2)
	r.start(1, 2, 3)
	r.awaitISR()
	if served := r.served(r.awaitLeader()); len(served) != len(live) || served[recordID{key: live[0]}] != 20 {
		t.Errorf("%d records are served, want only the %d new ones", len(served), len(live))
	}
}

// Two unclean elections give the log that knows of the deletion a later epoch than the new records have.
func TestADeletionOfAnotherHistoryDeletesNothing(t *testing.T) {
	r := newLeaderlessRun(t, 1, 2)
	lead := func(id, other int32) {
		r.must(r.Shutdown(r.Broker(other)))
		r.start(id)
		req := protocol.NewElectLeadersRequest()
		req.ElectionType = uncleanElection
		req.TopicPartitions = []protocol.ElectLeadersRequestTopicPartitions{{Topic: "t", Partitions: []int32{0}}}
		_, err := r.Request(r.Broker(id), req, 2)
		r.must(err)
		r.awaitLeader()
	}
	r.produce(50, -1)
	r.must(r.Shutdown(r.Broker(2)))
	r.produce(50, -1)
	r.must(r.deleteBelow(100))
	lead(2, 1)
	live := r.produce(70, -1)
	lead(1, 2)
	lead(2, 1)
	r.RunFor(10 * time.Second)
	r.reboot(2)
	r.start(1, 2)
	if leader := r.awaitLeader(); leader != 2 || r.log(2).StartOffset() > 50 || len(live) != 70 {
		t.Errorf("broker %d leads, and the log with %d live records from offset 50 on starts at %d", leader, len(live), r.log(2).StartOffset())
	}
}

func TestAFollowersOwnRetentionIsNoDeletion(t *testing.T) {
	r := newLeaderlessRun(t, 1, 2)
	r.produce(100, -1)
	r.must(r.deleteBelow(5))
	r.RunFor(time.Second)
	cfg := *r.log(2).Config()
	cfg.RetentionBytes = 5000
	r.log(2).Configure(cfg)
	r.RunFor(2 * time.Minute) // the checkpoints are written
	if start := r.log(2).StartOffset(); start < 50 {
		t.Fatalf("the follower starts at %d", start)
	}
	r.reboot(2, 1)
	r.start(1, 2)
	r.awaitISR()
	r.wantOffsets("served", r.served(1), 5, 100)
}

// Both brokers fail within one session, so the controller elects the follower while that is already down.
func TestAnEmptyFollowerIsNoEmptiedDisk(t *testing.T) {
	r := newLeaderlessRun(t, 1, 2)
	r.RunFor(time.Minute)
	r.must(r.log(2).Flush()) // as the kernel has done by now
	r.reboot(1)
	r.RunFor(100 * time.Millisecond)
	r.reboot(2)
	r.RunFor(time.Minute)
	if last := r.state().LastKnownELR; r.state().HasLeader() || !slices.Equal(r.state().ELR, []int32{2}) {
		t.Fatalf("the partition is %v, with the last leader %v", r.state(), last)
	}
	r.start(2)
	r.RunFor(electionWait)
	r.awaitLeader()
}
