package sim_test

import (
	"fmt"
	"maps"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	. "github.com/ottla-io/ottla/internal/sim"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/uuid"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

const (
	keptRetention = 10 * time.Minute
	// keptMargin covers a retention check, and the start of a broker.
	keptMargin = 40 * time.Second
	randomID   = ".0123456789abcdef0123456789abcdef-stray"
	firstFile  = "/00000000000000000000.log"
)

func (r *leaderlessRun) setTopic(key, value string) {
	r.t.Helper()
	req := &protocol.IncrementalAlterConfigsRequest{Resources: []protocol.IncrementalAlterConfigsRequestAlterConfigsResource{{
		ResourceType: 2, ResourceName: "t", Configs: []protocol.IncrementalAlterConfigsRequestAlterableConfig{{Name: key, Value: &value}},
	}}}
	resp, err := r.Request(r.Broker(r.awaitLeader()), req, 1)
	r.must(err)
	r.must(kerr.FromCode(resp.(*protocol.IncrementalAlterConfigsResponse).Responses[0].ErrorCode))
}

// keptRun is a cluster whose broker 1 has the files that plant has put there while it was down.
type keptRun struct {
	*leaderlessRun
	topicID uuid.UUID
	logDir  string
}

func newKeptRun(t *testing.T, brokers int) *keptRun {
	r := &keptRun{leaderlessRun: newLeaderlessRun(t, 1, brokers)}
	r.produce(5, -1)
	r.setTopic("retention.ms", fmt.Sprint(keptRetention.Milliseconds()))
	r.topicID, r.logDir = r.log(1).TopicID(), path.Dir(r.log(1).Dir())
	return r
}

// batchAt returns a batch that no log has, with a timestamp at some distance from now.
func (r *keptRun) batchAt(distance time.Duration) []byte {
	b := record.NewBuilder(0, record.None)
	b.Append(r.Client.Now().Add(distance).UnixMilli(), []byte("kept"), nil)
	batch, err := b.Build()
	r.must(err)
	return batch
}

// plant writes files by their paths in the log directory, and gives each stray log the topic id.
func (r *keptRun) plant(topicID uuid.UUID, files map[string][]byte) {
	r.must(r.Shutdown(r.Broker(1)))
	r.byHand(1, func(fsys env.FS) error {
		for _, name := range slices.Sorted(maps.Keys(files)) {
			dir := path.Dir(path.Join(r.logDir, name))
			r.must(fsys.MkdirAll(dir, 0o755))
			r.must(env.WriteFileAtomic(fsys, path.Join(r.logDir, name), files[name], 0o644))
			if strings.HasSuffix(dir, layout.StrayDirSuffix) && !topicID.IsZero() {
				r.must(checkpoint.WritePartitionMetadata(fsys, dir, topicID))
			}
		}
		return fsys.SyncDir(r.logDir)
	})
}

// everyKind returns a file of each kind that retention ends.
func (r *keptRun) everyKind(batch []byte) map[string][]byte {
	return map[string][]byte{
		"t-7" + randomID + firstFile:           batch,
		"truncated.t-0" + randomID + firstFile: batch,
		"t-0" + firstFile + ".1.aside":         batch,
		"t-0" + firstFile + ".1.damaged":       slices.Concat(batch, batch[:30]),
		"t-0" + firstFile + ".1.unverified":    batch,
	}
}

// want checks which of the files exist, and that the broker lists just as many.
func (r *keptRun) want(when string, files map[string][]byte, exist bool) {
	r.t.Helper()
	for name := range files {
		if _, err := r.Broker(1).Machine.Disk().ReadFile(path.Join(r.logDir, name)); (err == nil) != exist {
			r.t.Fatalf("%s: reading %s returns %v; the broker lists %+v", when, name, err, r.kept())
		}
	}
	if listed := len(r.kept()); (exist && listed != len(files)) || (!exist && listed != 0) {
		r.t.Fatalf("%s: the broker lists %+v", when, r.kept())
	}
}

func (r *keptRun) kept() []condition.Kept { return r.Broker(1).Node.Logs().Kept() }

// wantEndAfter checks that the files stay for just so long from now.
func (r *keptRun) wantEndAfter(wait time.Duration, files map[string][]byte) {
	r.t.Helper()
	r.RunFor(wait - keptMargin)
	r.want("before their end", files, true)
	r.RunFor(2 * keptMargin)
	r.want("after their end", files, false)
}

// The files are older than the retention when the broker first sees them, as at an upgrade.
func TestKeptRecordsGoARetentionAfterTheyWereSetAside(t *testing.T) {
	for name, meanwhile := range map[string]func(r *keptRun){
		"in one process": func(r *keptRun) { r.RunFor(keptRetention / 2) },
		"across a restart": func(r *keptRun) {
			r.RunFor(keptRetention / 2)
			r.must(r.Shutdown(r.Broker(1)))
			r.start(1)
		},
		"across a power cut": func(r *keptRun) {
			r.RunFor(keptRetention / 2)
			r.Broker(1).Machine.Crash()
			r.start(1)
		},
		"with a clock that is a year ahead": func(r *keptRun) {
			r.Broker(1).Machine.StepClock(365 * 24 * time.Hour)
			r.RunFor(keptRetention / 2)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newKeptRun(t, 2)
			files := r.everyKind(r.batchAt(0))
			r.plant(r.topicID, files)
			r.RunFor(2 * keptRetention)
			r.start(1)
			meanwhile(r)
			r.wantEndAfter(keptRetention/2, files)
			r.RunFor(10 * time.Second)
			if r.has(1, condition.StrayLog) || r.has(1, condition.TruncatedRecords) || r.has(1, condition.SegmentsSetAside) {
				t.Errorf("the conditions are %v", r.Broker(1).Node.Conditions().All())
			}
			if slices.Contains(r.Broker(1).Machine.Disk().Files(), path.Join(r.logDir, layout.KeptRecordsFile)) {
				t.Error("the file of times has outlasted its last entry")
			}
		})
	}
}

func TestKeptRecordsWaitForTheirNewestRecord(t *testing.T) {
	for name, step := range map[string]time.Duration{"a right clock": 0, "a clock that jumps ahead": 24 * time.Hour} {
		t.Run(name, func(t *testing.T) {
			r := newKeptRun(t, 2)
			files := r.everyKind(slices.Concat(r.batchAt(keptRetention), r.batchAt(-time.Hour)))
			r.plant(r.topicID, files)
			r.start(1)
			r.Broker(1).Machine.StepClock(step)
			r.wantEndAfter(2*keptRetention, files)
		})
	}
}

// The clock is set right after the broker has stored a wrong time. The next process must not believe that time.
func TestAWrongClockAtAStartShortensNoRetention(t *testing.T) {
	for name, wrongBy := range map[string]time.Duration{"behind": -24 * time.Hour, "ahead": 24 * time.Hour} {
		t.Run(name, func(t *testing.T) {
			r := newKeptRun(t, 2)
			files := r.everyKind(r.batchAt(-time.Hour))
			r.plant(r.topicID, files)
			r.Broker(1).Machine.StepClock(wrongBy)
			r.start(1)
			r.RunFor(time.Second)
			r.Broker(1).Machine.StepClock(-wrongBy)
			r.RunFor(10 * time.Second)
			r.must(r.Shutdown(r.Broker(1)))
			r.start(1)
			r.wantEndAfter(keptRetention, files)
		})
	}
}

// A later process has only the stored time, so it needs the guard of the clock.
func TestAJumpOfTheClockAfterARestartEndsNoKeptRecords(t *testing.T) {
	r := newKeptRun(t, 2)
	files := r.everyKind(r.batchAt(-time.Hour))
	r.plant(r.topicID, files)
	r.start(1)
	r.RunFor(time.Second)
	r.must(r.Shutdown(r.Broker(1)))
	r.start(1)
	r.Broker(1).Machine.StepClock(24 * time.Hour)
	r.wantEndAfter(keptRetention, files)
}

func TestUnreadableTimesCountFromTheStart(t *testing.T) {
	for _, content := range []string{"", "{", `{"version":2}`, `{"version":1,"kept":{"t-7` + randomID + `":{}}}`} {
		r := newKeptRun(t, 1)
		files := r.everyKind(r.batchAt(-time.Hour))
		planted := maps.Clone(files)
		planted[layout.KeptRecordsFile] = []byte(content)
		r.plant(r.topicID, planted)
		r.start(1)
		r.wantEndAfter(keptRetention, files)
	}
}

func TestKeptRecordsWaitForCurrentSettings(t *testing.T) {
	r := newKeptRun(t, 2)
	files := r.everyKind(r.batchAt(0))
	r.plant(r.topicID, files)
	r.start(1)
	r.awaitISR()
	r.Cut(r.Broker(1).Name, r.Members[0].Name)
	r.Cut(r.Members[0].Name, r.Broker(1).Name)
	r.RunFor(2 * keptRetention)
	r.want("without a controller", files, true)
	r.HealAll()
	r.RunFor(2 * time.Minute)
	r.want("with a controller", files, false)
}

func TestRetentionSparesSomeKeptRecords(t *testing.T) {
	garbage := []byte(strings.Repeat("no batch has this text. ", 10))
	for name, c := range map[string]struct {
		file    string
		change  func(r *keptRun, batch []byte) []byte
		topicID *uuid.UUID
		setting []string
		stays   string
	}{
		"a failback's":           {file: "unmirrored.t-0" + randomID + firstFile, topicID: &uuid.Zero, stays: "no other cluster"},
		"the same with an id":    {file: "unmirrored.t-0" + randomID + firstFile, stays: "no other cluster"},
		"no topic id":            {topicID: &uuid.Zero, stays: "topic is unknown"},
		"a namesake's":           {topicID: &uuid.UUID{9}, stays: "topic is unknown"},
		"a compacted topic's":    {setting: []string{"cleanup.policy", "compact"}, stays: "lacks delete"},
		"an empty policy":        {setting: []string{"cleanup.policy", ""}, stays: "lacks delete"},
		"an unlimited retention": {setting: []string{"retention.ms", "-1"}, stays: "no retention.ms"},
		"a journal":              {file: layout.KeptJournal(1), stays: "any topic"},
		"an unknown format":      {change: func(*keptRun, []byte) []byte { return garbage }, stays: "age is unknown"},
		"records behind zeros": {stays: "age is unknown", change: func(_ *keptRun, batch []byte) []byte {
			return slices.Concat(batch, make([]byte, 100), batch)
		}},
	} {
		t.Run(name, func(t *testing.T) {
			r := newKeptRun(t, 1)
			file, data := "t-7"+randomID+firstFile, r.batchAt(-time.Hour)
			topicID := r.topicID
			if c.file != "" {
				file = c.file
			}
			if c.change != nil {
				data = c.change(r, data)
			}
			if c.topicID != nil {
				topicID = *c.topicID
			}
			if c.setting != nil {
				r.setTopic(c.setting[0], c.setting[1])
			}
			files := map[string][]byte{file: data}
			r.plant(topicID, files)
			r.start(1)
			r.RunFor(2 * keptRetention)
			r.want("after the retention", files, true)
			if k := r.kept()[0]; !strings.Contains(k.Stays, c.stays) || !k.Until.IsZero() || k.Bytes < int64(len(data)) {
				t.Errorf("the broker lists %+v", k)
			}
		})
	}
}

func TestBothPoliciesEndKeptRecords(t *testing.T) {
	r := newKeptRun(t, 1)
	r.setTopic("cleanup.policy", "compact,delete")
	files := r.everyKind(r.batchAt(0))
	r.plant(r.topicID, files)
	r.start(1)
	r.wantEndAfter(keptRetention, files)
}

// Their timestamps are lost, and may be as new as any in their segment.
func TestUnreadableDamagedBytesWaitForTheirSegment(t *testing.T) {
	r := newKeptRun(t, 1)
	files := map[string][]byte{"t-0" + firstFile + ".2-3.damaged": slices.Concat(make([]byte, 100), r.batchAt(0))}
	r.plant(r.topicID, files)
	r.start(1)
	r.RunFor(keptRetention / 2)
	r.produce(1, -1)
	r.wantEndAfter(keptRetention, files)
}

func TestTheStrayLogOfATopicWithAReservedNameIsOrdinary(t *testing.T) {
	r := newKeptRun(t, 1)
	r.create("unmirrored.u", []int32{1}, "retention.ms", fmt.Sprint(keptRetention.Milliseconds()))
	files := map[string][]byte{"unmirrored.u-7" + randomID + firstFile: r.batchAt(0)}
	r.plant(r.replica(1, "unmirrored.u").ID, files)
	r.start(1)
	r.wantEndAfter(keptRetention, files)
}

// The broker was copying the partition again when it stopped, and no longer hosts it.
func TestTheOldLogOfAnAbandonedRecopyIsAStrayLog(t *testing.T) {
	r := newKeptRun(t, 1)
	r.plant(r.topicID, map[string][]byte{fmt.Sprintf("t-7.%x-stray", r.topicID[:]) + firstFile: r.batchAt(0)})
	r.start(1)
	r.RunFor(keptRetention - keptMargin)
	if len(r.segments(1, "t-7.")) != 1 || !r.has(1, condition.StrayLog) {
		t.Fatalf("the broker lists %+v", r.kept())
	}
	r.RunFor(2 * keptMargin)
	if left := r.segments(1, "t-7."); len(left) > 0 {
		t.Errorf("%v is left", left)
	}
}

func TestKeptFilesOutlastAMoveAndThenGo(t *testing.T) {
	for name, end := range map[string]func(r *keptRun){
		"by retention": func(r *keptRun) { r.RunFor(keptRetention + keptMargin) },
		"with their topic": func(r *keptRun) {
			_, err := r.Request(r.Broker(1), &protocol.DeleteTopicsRequest{TopicNames: []string{"t"}, TimeoutMs: 3000}, 5)
			r.must(err)
			r.RunFor(10 * time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newKeptRun(t, 1)
			r.plant(r.topicID, map[string][]byte{"t-0" + firstFile + ".1.damaged": r.batchAt(0), "t-0" + firstFile + ".1.unverified": r.batchAt(0)})
			r.start(1)
			r.moveLog(1)
			count := func() int {
				return len(slices.DeleteFunc(r.Broker(1).Machine.Disk().Files(), func(name string) bool { return !layout.IsKeptFile(name) }))
			}
			if all := r.kept(); count() != 2 || len(all) != 1 || all[0].Topic != "t" || !strings.Contains(all[0].Reason, "has moved") {
				t.Fatalf("after the move, %d files are left, and the broker lists %+v", count(), all)
			}
			end(r)
			if count() != 0 || len(r.kept()) != 0 {
				t.Errorf("%d files are left, and the broker lists %+v", count(), r.kept())
			}
		})
	}
}

func TestTheCopiesOfUncleanElectionsAllGo(t *testing.T) {
	r := newLeaderlessRun(t, 1, 2)
	r.setTopic("retention.ms", "60000")
	for round := range 10 {
		leader := r.awaitLeader()
		other := 3 - leader
		r.must(r.Shutdown(r.Broker(other)))
		r.produce(5, -1)
		r.must(r.Shutdown(r.Broker(leader)))
		r.start(other)
		req := protocol.NewElectLeadersRequest()
		req.ElectionType = uncleanElection
		req.TopicPartitions = []protocol.ElectLeadersRequestTopicPartitions{{Topic: "t", Partitions: []int32{0}}}
		_, err := r.Request(r.Broker(other), req, 2)
		r.must(err)
		r.produce(5, -1)
		before := r.segments(leader, setAside)
		r.start(leader)
		r.awaitISR()
		isNew := func(name string) bool { return !slices.Contains(before, name) }
		if !slices.ContainsFunc(r.segments(leader, setAside), isNew) {
			t.Fatalf("round %d has set nothing aside", round)
		}
	}
	for range 70 {
		r.produce(1, -1)
		r.RunFor(time.Second)
	}
	if left := slices.Concat(r.segments(1, setAside), r.segments(2, setAside)); len(left) > 0 {
		t.Errorf("%v are left", left)
	}
}

func TestDiscardedBytesGoByRetention(t *testing.T) {
	r := newKeptRun(t, 1)
	r.produce(20, -1)
	name := r.segments(1, inLog)[0]
	r.must(r.Shutdown(r.Broker(1)))
	data, err := r.Broker(1).Machine.Disk().ReadFile(name)
	r.must(err)
	r.must(r.Broker(1).Machine.Disk().WriteFile(name, flipBit(1, 80, 1)(data), 0o644))
	r.start(1)
	r.must(r.SetClusterDefault("ottla.log.repair.discard.segments", "t-0:0"))
	r.log(1).ReportDamage(0)
	r.await("the discard", 2*time.Minute, func() bool { return len(r.kept()) == 1 })
	r.wantEndAfter(keptRetention, map[string][]byte{"t-0" + firstFile + ".1-1.damaged": nil})
}

func TestAFollowerCopiesNothingIfTheMetadataAllowsUncleanElections(t *testing.T) {
	const key = "unclean.leader.election.enable"
	for name, c := range map[string]struct {
		topic, cluster, file string
		isCopied             bool
	}{
		"for the topic":                {topic: "true"},
		"as the cluster's default":     {cluster: "TRUE"},
		"but not for this topic":       {topic: "false", cluster: "true", isCopied: true},
		"only in the follower's file":  {file: "true", isCopied: true},
		"although its file forbids it": {topic: "true", file: "false"},
	} {
		t.Run(name, func(t *testing.T) {
			r := withBroker2Away(t, 2)
			r.electShortLog(60)
			if c.topic != "" {
				r.setTopic(key, c.topic)
			}
			if c.cluster != "" {
				r.must(r.SetClusterDefault(key, c.cluster))
			}
			if c.file != "" {
				r.must(r.Configure(r.Broker(2), key+"="+c.file))
			}
			r.start(2)
			r.awaitISR()
			r.wantOffsets("in the log", r.stored(2, inLog), 0, 60)
			if copied := r.stored(2, setAside); (len(copied) > 0) != c.isCopied {
				t.Errorf("the follower has set %d records aside", len(copied))
			}
		})
	}
}

func TestAllowingUncleanElectionsEndsABlockedTruncation(t *testing.T) {
	r := withBroker2Away(t, 2, fmt.Sprint("ottla.log.disk.reserve.bytes=", TestReserve))
	r.electShortLog(60)
	LeaveFree(t, TestReserve, r.Broker(2))
	r.start(2)
	r.await("the condition", time.Minute, func() bool { return r.has(2, condition.TruncationBlocked) })
	r.setTopic("unclean.leader.election.enable", "true")
	r.RunFor(20 * time.Second)
	if end := r.log(2).EndOffset(); end != 60 || r.has(2, condition.TruncationBlocked) {
		t.Errorf("the log ends at %d, the conditions are %v, and the warnings %v", end, r.Broker(2).Node.Conditions().All(), r.warnings)
	}
}

// No change of a partition follows the change of the setting.
func TestAMoveBetweenDirectoriesTakesTheLatestSettings(t *testing.T) {
	r := newLeaderlessRun(t, 1, 1)
	r.produce(100, -1)
	r.setTopic("retention.ms", "86400000")
	r.Cut(r.Broker(1).Name, r.Members[0].Name) // the move cannot finish
	_, err := r.Request(r.Broker(1), &protocol.AlterReplicaLogDirsRequest{Dirs: []protocol.AlterReplicaLogDirsRequestAlterReplicaLogDir{{
		Path: SecondDir, Topics: []protocol.AlterReplicaLogDirsRequestAlterReplicaLogDirTopic{{Name: "t", Partitions: []int32{0}}},
	}}}, 2)
	r.must(err)
	if future := r.Broker(1).Node.Logs().Future(r.log(1).TopicPartition()); future.Config().RetentionMs != 86400000 {
		t.Errorf("the future log has retention.ms=%d", future.Config().RetentionMs)
	}
}
