package mirror_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/rpc"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// newMirroredTopic mirrors topic t, with three records, between two single nodes.
func newMirroredTopic(t *testing.T, sourceSettings []string, topicSettings ...string) *mirrorRun {
	r := newMirrorRun(t, 1, OneNode(sourceSettings...), OneNode("log.retention.ms=1000", "log.retention.check.interval.ms=500", "log.initial.task.delay.ms=0"))
	r.Must(r.Src.CreateTopic("t", 1, 1, topicSettings...))
	r.Produce(r.Src, "t", "a=1", "b=1")
	r.Produce(r.Src, "t", "c=1")
	r.Must(r.create(r.spec("t.*")))
	r.awaitSame("t")
	return r
}

func TestMirrorFollowsItsSource(t *testing.T) {
	r := newMirroredTopic(t, []string{"log.retention.hours=100"})
	r.Must(errors.Join(r.Src.CreateTopic("t2", 2, 1, "cleanup.policy=compact"), r.Src.CreateTopic("other", 1, 1), r.addPartitions(r.Src, "t", 2)))
	r.Must(r.SetTopicConfig(r.Src, "t", "max.message.bytes", "5000000"))
	r.Produce(r.Src, "t2", "a=1")
	r.Must(r.DeleteRecords(r.Src, "t", 1))
	r.awaitSame("t", "t2")
	r.RunFor(10 * time.Second)
	r.Must(r.sameRecords("t")) // the destination's default retention is a second
	r.Expect(r.Dst.NewestImage().Topics.ByName("other") == nil, "a topic outside the pattern was created")
	r.Expect(r.Setting("t", "max.message.bytes") == "5000000" && r.Setting("t2", "cleanup.policy") == "compact", "the settings are not the source's")

	// The source deletes records that the mirror has never seen, up to the middle of a batch and then all.
	for _, offset := range []int64{5, -1} {
		r.Must(r.do(protocol.MirrorPause))
		r.Produce(r.Src, "t", "d=1")
		r.Produce(r.Src, "t", "e=1", "f=1")
		r.Must(r.DeleteRecords(r.Src, "t", offset))
		r.Must(r.do(protocol.MirrorResume))
		r.awaitSame("t")
	}
	r.Expect(slices.ContainsFunc(r.Logged, func(line string) bool { return strings.HasPrefix(line, "The source deleted records") }), "no warning")
	r.promote(mirrorapi.Promotion{})
	r.Expect(r.Setting("t", "retention.ms") == "360000000", "retention.ms is %s after the promotion", r.Setting("t", "retention.ms"))
}

func TestMirrorTopicIsReadOnly(t *testing.T) {
	r := newMirroredTopic(t, nil)
	p, err := r.TryProduce(r.Dst, "t", r.BatchOf("x=1"))
	r.Expect(errors.Is(err, kerr.PolicyViolation) && strings.Contains(*p.ErrorMessage, "mirror m"), "a write got %v", err)
	for _, err := range []error{
		r.DeleteRecords(r.Dst, "t", 1), r.addPartitions(r.Dst, "t", 2), r.SetTopicConfig(r.Dst, "t", "retention.ms", "1"),
		r.SetTopicConfig(r.Dst, "t", "cleanup.policy", "compact"),
	} {
		r.Expect(errors.Is(err, kerr.PolicyViolation), "a change got %v", err)
	}
	r.Must(r.SetTopicConfig(r.Dst, "t", "segment.bytes", "2000000"))

	// A local transaction that has added the partition must be able to end, without taking an offset.
	resp, err := r.Dst.Request(r.Dst.Broker(1), &protocol.WriteTxnMarkersRequest{Markers: []protocol.WriteTxnMarkersRequestWritableTxnMarker{
		{ProducerId: 7, Topics: []protocol.WriteTxnMarkersRequestWritableTxnMarkerTopic{{Name: "t", PartitionIndexes: []int32{0}}}},
	}}, 1)
	r.Must(err)
	r.Must(kerr.FromCode(resp.(*protocol.WriteTxnMarkersResponse).Markers[0].Topics[0].Partitions[0].ErrorCode))
	r.Must(r.sameRecords("t"))

	r.Must(r.Dst.Shutdown(r.Dst.Broker(1)))
	r.Dst.Restart(r.Dst.Broker(1))
	r.RunUntil(time.Minute, r.Dst.AllRunning)
	_, err = r.TryProduce(r.Dst, "t", r.BatchOf("x=1"))
	r.Expect(errors.Is(err, kerr.PolicyViolation), "a write after a restart got %v", err)
	r.Refused(r.do(protocol.MirrorDelete), "still belongs to mirror m")

	r.promote(mirrorapi.Promotion{})
	r.Produce(r.Dst, "t", "x=1")
	r.Must(r.do(protocol.MirrorDelete))
	r.Expect(len(r.Entries()) == 0, "the deleted mirror has left state")
}

func TestMirrorRefusesBadInput(t *testing.T) {
	r := newMirrorRun(t, 1, OneNode(), Layout{Controllers: 1, Brokers: 2})
	r.Must(errors.Join(r.Src.CreateTopic("t", 1, 1), r.Src.CreateTopic("both", 1, 1), r.Dst.CreateTopic("both", 1, 1)))
	r.RunFor(time.Second)
	with := func(change func(*mirrorapi.Spec)) mirrorapi.Spec {
		spec := r.spec("t")
		change(&spec)
		return spec
	}
	r.Refused(r.create(r.spec(".*")), "topic both exists here")
	r.Refused(r.create(r.spec("nothing")), "no topic of the source matches")
	r.Refused(r.create(r.spec("t)|(b")), "--topics")
	r.Refused(r.create(with(func(s *mirrorapi.Spec) { s.Mirror = "a b" })), "is invalid")
	r.Refused(r.create(with(func(s *mirrorapi.Spec) { s.Source = []string{"source-b1:1"} })), "cannot use the source")
	r.Refused(r.create(with(func(s *mirrorapi.Spec) { s.Source = []string{r.Dst.Broker(2).Addr} })), "cannot mirror itself")
	r.Must(r.create(with(func(s *mirrorapi.Spec) { s.DryRun = true })))

	r.Must(r.Dst.Shutdown(r.Dst.Broker(2)))
	r.Await(func() error {
		if err := r.create(r.spec("t")); err == nil || !strings.Contains(err.Error(), "broker 2 is down") {
			return fmt.Errorf("a mirror without broker 2 got %w", err)
		}
		return nil
	})
	img := r.Dst.NewestImage()
	r.Expect(img.Topics.ByName("t") == nil && len(r.Entries()) == 0, "something was created")
}

func TestMirrorKeepsOtherBrokersOut(t *testing.T) {
	r := newMirroredTopic(t, nil)
	register := func() error { // as Kafka does, without the private field
		req := protocol.NewBrokerRegistrationRequest()
		req.BrokerId, req.ClusterId, req.IncarnationId[0] = 9, ClusterID, 1
		req.LogDirs = append(req.LogDirs, [16]byte{9})
		for _, f := range r.Dst.NewestImage().Cluster.Broker(1).Features {
			req.Features = append(req.Features, protocol.BrokerRegistrationRequestFeature{Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max})
		}
		resp, err := r.Dst.Request(&Member{Addr: r.Dst.Broker(1).ControllerAddr()}, req, 4)
		r.Must(err)
		return kerr.FromCode(resp.(*protocol.BrokerRegistrationResponse).ErrorCode)
	}
	r.Refused(register(), "UNSUPPORTED_VERSION")
	r.promote(mirrorapi.Promotion{})
	r.Must(r.do(protocol.MirrorDelete))
	r.Must(register())
}

func TestMirrorCopiesGroupOffsets(t *testing.T) {
	r := newMirroredTopic(t, nil)
	expectOffset := func(group string, want int64) {
		t.Helper()
		r.RunFor(15 * time.Second)
		got := r.Committed(group, "t")
		r.Expect(got.CommittedOffset == want, "group %s has offset %d, want %d", group, got.CommittedOffset, want)
	}
	r.Commit(r.Src, "g", "t", 2, 40)
	r.Commit(r.Src, "ahead", "t", 100, 0)
	r.Commit(r.Src, "moved", "t", 1, 0)
	r.Commit(r.Src, "plain", "t", 1, -1) // as with assign() and a commit without a leader epoch
	expectOffset("g", 2)
	r.Expect(r.Committed("g", "t").CommittedLeaderEpoch == -1, "the commit has the source's leader epoch")
	expectOffset("ahead", 3)

	r.Commit(r.Dst, "moved", "t", 3, 0) // its consumer now reads the mirror
	r.Commit(r.Src, "g", "t", 1, 40)    // a reset
	r.Commit(r.Dst, "plain", "t", 3, -1)
	expectOffset("g", 1)
	expectOffset("moved", 3)
	expectOffset("plain", 3)

	r.Commit(r.Src, "g", "t", 3, 40)
	r.promote(mirrorapi.Promotion{})
	r.Commit(r.Src, "g", "t", 0, 40)
	expectOffset("g", 3)
	expectOffset("plain", 3)
}

// No broker of such a source is the coordinator of any group.
func TestPromotionFromASourceThatHasNeverHadAGroup(t *testing.T) {
	r := newMirroredTopic(t, nil)
	r.Commit(r.Dst, "local", "t", 2, -1)
	r.promote(mirrorapi.Promotion{})
	r.ExpectOffset("local", "t", 2)
}

// The group has moved here for another topic.
func TestPromotionAwaitsAGroupInUseThatLacksAnOffset(t *testing.T) {
	r := newMirroredTopic(t, nil)
	r.Commit(r.Src, "other", "t", 0, 0)
	r.RunFor(15 * time.Second) // creates __consumer_offsets
	join := protocol.NewJoinGroupRequest()
	join.GroupId, join.SessionTimeoutMs, join.RebalanceTimeoutMs, join.ProtocolType = "g", 20_000, 20_000, "consumer"
	join.Protocols = []protocol.JoinGroupRequestProtocol{{Name: "range"}}
	_, err := r.Dst.Request(r.Dst.Broker(1), join, 3)
	r.Must(err)
	r.Commit(r.Src, "g", "t", 2, 0)
	_, err = r.attempt(mirrorapi.Promotion{})
	r.Refused(err, "stop its consumers there")
	r.promote(mirrorapi.Promotion{}) // the member's session expires
	r.Expect(r.Committed("g", "t").CommittedOffset == 2, "the group has no offset")
}

func TestFailoverRemembersThatTheSourceHasDeletedATopic(t *testing.T) {
	r := newMirroredTopic(t, nil)
	r.DeleteTopic(r.Src, "t")
	r.awaitState("t", mirrorapi.Stopped, "no longer lists")
	r.cutLink()
	r.Restart(r.Dst, r.Dst.Broker(1))
	r.promote(mirrorapi.Promotion{Force: true})
	r.applyRetention()
	r.Expect(r.Setting("t", "retention.ms") == "-1", "the only copy has retention.ms=%s", r.Setting("t", "retention.ms"))
}

func TestFailoverStartsWatchingTheSourceOfAPausedMirror(t *testing.T) {
	r := newMirroredTopic(t, nil)
	r.Must(r.do(protocol.MirrorPause))
	r.promote(mirrorapi.Promotion{Force: true})
	r.Produce(r.Src, "t", "late=1")
	r.Await(func() error { return r.hasCondition(condition.MirrorSourceWritten) })
}

// The old coordinator has given the group up, and the new one has not begun to load it.
func TestPromotionAwaitsAGroupThatChangesItsCoordinator(t *testing.T) {
	for _, away := range []time.Duration{7 * time.Second, time.Minute} {
		r := newMirroredTopic(t, nil)
		r.Commit(r.Src, "g", "t", 1, 0)
		r.RunFor(15 * time.Second)
		r.Commit(r.Src, "g", "t", 3, 0)
		m := r.Src.Broker(1)
		groups := m.Node.Groups()
		partition := groups.PartitionOf("g")
		epoch := KnownImage(r.Src).Topics.Partition("__consumer_offsets", partition).LeaderEpoch
		m.Machine.Do("unload", func() { groups.OnResignation(partition, -1) })
		r.After(away, "load", func() { m.Machine.Do("load", func() { groups.OnElection(partition, epoch) }) })
		r.promote(mirrorapi.Promotion{})
		got := r.Committed("g", "t").CommittedOffset
		r.Expect(got == 3, "the group is at offset %d", got)
	}
}

func TestPromotionWaitsForTheSource(t *testing.T) {
	r := newMirroredTopic(t, nil)
	r.Must(r.Src.CreateTopic("t2", 1, 1))
	r.Commit(r.Src, "g", "t", 1, 0)
	join := protocol.NewJoinGroupRequest()
	join.GroupId, join.SessionTimeoutMs, join.RebalanceTimeoutMs, join.ProtocolType = "g", 20_000, 20_000, "consumer"
	join.Protocols = []protocol.JoinGroupRequestProtocol{{Name: "range"}}
	_, err := r.Src.Request(r.Src.Broker(1), join, 3)
	r.Must(err)
	r.awaitSame("t2")
	b := r.BatchOf("d=1")
	b.SetProducer(77, 0, 0)
	_, err = r.TryProduce(r.Src, "t", b)
	r.Must(err)
	r.awaitSame("t")
	r.Commit(r.Dst, "other", "t", 0, 0) // creates __consumer_offsets
	_, err = r.attempt(mirrorapi.Promotion{QuietMs: 5000})
	r.Refused(err, "producer 77")
	r.Refused(err, `group \"g\" has members at the source`)

	r.promote(mirrorapi.Promotion{Topics: []string{"t2"}})
	r.Produce(r.Dst, "t2", "x=1")
	_, err = r.TryProduce(r.Dst, "t", r.BatchOf("x=1"))
	r.Refused(err, "POLICY_VIOLATION")
	r.promote(mirrorapi.Promotion{QuietMs: 5000})

	// A local producer with the same id and sequence is no duplicate.
	b = r.BatchOf("local=1")
	b.SetProducer(77, 0, 0)
	p, err := r.TryProduce(r.Dst, "t", b)
	r.Expect(err == nil && p.BaseOffset == 4, "a local producer with a mirrored id got offset %d, %v", p.BaseOffset, err)

	r.RunFor(10 * time.Second)
	r.Expect(r.hasCondition(condition.MirrorSourceWritten) != nil, "a condition without a write")
	r.Must(r.Src.CreateTopic("t3", 1, 1))
	r.Produce(r.Src, "t", "late=1")
	r.Await(func() error { return r.hasCondition(condition.MirrorSourceWritten) })
	r.Expect(r.Dst.NewestImage().Topics.ByName("t3") == nil, "a promoted mirror has created a topic")
}

func TestFailoverAbortsOpenTransactions(t *testing.T) {
	r := newMirroredTopic(t, nil)
	_, p, err := LeaderReplica(r.Src, "t", 0)
	r.Must(err)
	b := r.BatchOf("open=1")
	b.SetProducer(5, 0, 0)
	b.SetTransactional()
	batch, _ := b.Build()
	r.Src.Broker(1).Machine.Do("append", func() {
		log, _ := r.Src.Broker(1).Node.Replicas().CoordinatorLog("t", 0)
		_, epoch := p.Leadership()
		_, err = log.AppendAsLeader(epoch, batch)
	})
	r.RunFor(time.Second)
	r.Must(err)
	r.awaitSame("t")
	_, err = r.attempt(mirrorapi.Promotion{})
	r.Refused(err, "open transaction of producer 5")

	r.Src.Kill(r.Src.Broker(1))
	r.Await(func() error { return r.hasCondition(condition.MirrorFailing) })
	report := r.promote(mirrorapi.Promotion{Force: true}).Partitions[0]
	r.Expect(slices.Equal(report.Open, []mirrorapi.Transaction{{ProducerID: 5, FirstOffset: 3}}) && report.LagMs > 29_000, "the report is %+v", report)
	_, p, _ = LeaderReplica(r.Dst, "t", 0)
	r.Expect(p.Log().LastStableOffset() == 5 && len(p.Log().AbortedTxns(0, 5)) == 1, "the transaction is not aborted")
	r.RunFor(10 * time.Second)
	r.Expect(r.hasCondition(condition.MirrorFailing) != nil, "a failed-over mirror still needs its source")
}

// Each case changes the source behind the mirror's back. The partition must stop and keep its records.
func TestMirrorStopsForAnotherSource(t *testing.T) {
	loseLastRecord := func(r *mirrorRun) {
		m := r.Src.Broker(1)
		_, p, _ := LeaderReplica(r.Src, "t", 0)
		r.cutLink()
		m.Machine.Do("lose", func() { r.Must(p.Log().TruncateTo(2)) })
		r.Must(r.Src.Shutdown(m))
		r.Src.Restart(m)
		r.RunUntil(time.Minute, r.Src.AllRunning)
		clear(r.Src.Conns)
	}
	for name, c := range map[string]struct {
		change    func(r *mirrorRun)
		cause     string
		isDurable bool
	}{
		"lost":      {loseLastRecord, "has lost records", true},
		"rewritten": {func(r *mirrorRun) { loseLastRecord(r); r.Produce(r.Src, "t", "x=1"); r.Produce(r.Src, "t", "y=1") }, "differs from the mirror", true},
		"deleted":   {func(r *mirrorRun) { r.DeleteTopic(r.Src, "t") }, "no longer lists", false},
		"re-created": {func(r *mirrorRun) {
			r.DeleteTopic(r.Src, "t")
			r.Must(r.Src.CreateTopic("t", 1, 1))
			r.Produce(r.Src, "t", "w=1", "x=1", "y=1", "z=1")
		}, "re-created", false},
		"replaced": {func(r *mirrorRun) {
			m := r.Src.Broker(1)
			r.Src.Kill(m)
			m.Machine, r.Src.Conns = m.Machine.Restart(), map[string]*rpc.Client{}
			r.Format(r.Src, m, "AAAAAAAAAAAAAAAAAAAAAw", "-new")
			r.Must(r.Src.StartAll())
			r.Must(r.Src.CreateTopic("t", 1, 1))
			r.Produce(r.Src, "t", "w=1", "x=1", "y=1", "z=1")
		}, "has been replaced", false},
	} {
		t.Run(name, func(t *testing.T) {
			r := newMirroredTopic(t, nil)
			before, _, _, _ := committedRecords(r.Dst, "t", 0)
			c.change(r)
			r.HealAll()
			r.awaitState("t", mirrorapi.Stopped, c.cause)
			r.Await(func() error { return r.hasCondition(condition.MirrorStopped) })
			after, _, _, _ := committedRecords(r.Dst, "t", 0)
			r.Expect(slices.Equal(before, after), "the mirror has changed from %q to %q", before, after)
			_, err := r.attempt(mirrorapi.Promotion{})
			r.Expect(err != nil, "a stopped topic was promoted")
			isStored := strings.Contains(r.Entries()["ottla.mirror.topic.t"], "stopped")
			r.Expect(isStored == c.isDurable, "stored: %t", isStored)

			if name == "deleted" || name == "replaced" {
				notes := r.promote(mirrorapi.Promotion{Force: true, Topics: []string{"t"}}).Notes
				r.applyRetention()
				r.Expect(r.Setting("t", "retention.ms") == "-1" && len(notes) == 1, "the only copy has retention.ms=%s, and the notes are %q", r.Setting("t", "retention.ms"), notes)
				r.Produce(r.Dst, "t", "x=1")
			} else {
				r.DeleteTopic(r.Dst, "t")
				r.awaitSame("t")
			}
			r.RunFor(2 * time.Second)
			r.Expect(r.hasCondition(condition.MirrorStopped) != nil, "the condition stays")
		})
	}
}

// A new leader of the source has a high watermark below the mirror's end, until its frozen follower returns.
func TestMirrorWaitsForALaggingHighWatermark(t *testing.T) {
	r := newMirrorRun(t, 1, Layout{Controllers: 1, Brokers: 3}, OneNode())
	r.Must(r.Src.CreateTopic("t", 1, 3))
	r.Must(r.create(r.spec("t")))
	r.RunFor(5 * time.Second)
	r.Produce(r.Src, "t", "a=1")
	r.RunFor(20 * time.Millisecond)
	r.Must(r.sameRecords("t"))
	replicas := KnownImage(r.Src).Topics.Partition("t", 0).Replicas
	frozen := r.Src.Broker(replicas[2]).Machine
	frozen.Freeze()
	r.Src.Kill(r.Src.Broker(replicas[0]))
	r.RunFor(1500 * time.Millisecond)
	_, leader, err := LeaderReplica(r.Src, "t", 0)
	r.Expect(err == nil && leader.HighWatermark() == 0, "the new leader's high watermark does not lag: %v", err)
	r.RunFor(20 * time.Second)
	frozen.Thaw()
	r.Produce(r.Src, "t", "b=1")
	r.awaitSame("t")
}

// tableOf returns the lines of committedRecords that are the last of their keys, without tombstones.
func tableOf(lines []string) (table []string) {
	for _, line := range lines {
		key := line[strings.Index(line, " ") : strings.Index(line, "=")+1]
		if table = slices.DeleteFunc(table, func(old string) bool { return strings.Contains(old, key) }); !strings.Contains(line, `=""`) {
			table = append(table, line)
		}
	}
	return table
}

func TestMirrorThrottleAndLargeCopy(t *testing.T) {
	r := newMirrorRun(t, 1, OneNode(), Layout{Controllers: 1, Brokers: 2, Settings: []string{"default.replication.factor=2", "replica.lag.time.max.ms=30000"}})
	r.Must(r.Src.CreateTopic("t", 1, 1))
	const batches, batchBytes = 24, 500_000
	for range batches {
		r.Await(func() error {
			b := record.NewBuilder(0, record.None)
			b.Append(r.Src.Client.Now().UnixMilli(), nil, make([]byte, batchBytes))
			_, err := r.TryProduce(r.Src, "t", b)
			return err
		})
	}
	spec := r.spec("t")
	spec.Throttle = new(int64(batchBytes))
	r.Must(r.create(spec))
	r.RunFor(5 * time.Second)
	p := r.partition("t", 0)
	r.Expect(p.End >= 3 && p.End <= 7 && p.Lag == batches-p.HighWatermark, "after 5 s at a batch a second: %+v", p)

	lag := r.Dst.Broker(p.Leader).Node.Mirrors().Lags()[0]
	r.Expect(lag.Offsets >= p.Lag && lag.Offsets < batches && lag.Longest > time.Second, "the metrics have %+v", lag)

	// The leader must not run ahead of a follower in the ISR.
	follower := r.Dst.Broker(3 - p.Leader)
	r.Cut(follower.Name, r.Dst.Broker(p.Leader).Name)
	r.Await(func() error {
		_, err := askMirror[mirrorapi.Plan](r, protocol.MirrorAlter, mirrorapi.Spec{Mirror: MirrorName, Throttle: new(int64(0))})
		return err
	})
	r.RunFor(10 * time.Second)
	_, leader, _ := LeaderReplica(r.Dst, "t", 0)
	r.Expect(leader.Log().EndOffset() < batches, "the leader has copied everything without its follower")
	r.HealAll()
	r.Await(func() error {
		if p := r.partition("t", 0); p.HighWatermark != batches {
			return fmt.Errorf("the copy stands at %+v", p)
		}
		return nil
	})
}

// The mirror's log is empty at offset 3, so it has no batch to compare when the source's log starts again at 0.
func TestMirrorStopsAnEmptyLogWhoseSourceHasLostItsOwn(t *testing.T) {
	r := newMirroredTopic(t, nil)
	r.Must(r.DeleteRecords(r.Src, "t", 3))
	r.awaitSame("t")
	r.Restart(r.Src, r.Src.Broker(1))
	r.awaitState("t", mirrorapi.Copying, "")
	r.Must(r.do(protocol.MirrorPause))
	r.Expect(r.partition("t", 0).Lag == -1, "a paused partition claims to have no lag")
	r.loseLogAndWrite(5)
	r.Must(r.do(protocol.MirrorResume))
	r.awaitState("t", mirrorapi.Stopped, "has lost its log")
	r.Await(func() error { return r.hasCondition(condition.MirrorStopped) })
	r.DeleteTopic(r.Dst, "t")
	r.awaitSame("t")
}

func TestMirrorForgetsTheDebtOfAnEarlierThrottle(t *testing.T) {
	r := newMirroredTopic(t, nil)
	setThrottle := func(bytes int64) {
		_, err := askMirror[mirrorapi.Plan](r, protocol.MirrorAlter, mirrorapi.Spec{Mirror: MirrorName, Throttle: &bytes})
		r.Must(err)
	}
	setThrottle(1)
	r.Produce(r.Src, "t", "large="+strings.Repeat("x", 10_000))
	r.awaitSame("t")
	r.Produce(r.Src, "t", "d=1")
	r.RunFor(10 * time.Second)
	r.Expect(r.sameRecords("t") != nil, "the throttle has no effect")
	setThrottle(1 << 20)
	r.awaitSame("t")
}

func TestMirrorLeavesTheDiskReserve(t *testing.T) {
	r := newMirrorRun(t, 1, OneNode(), OneNode(fmt.Sprint("ottla.log.disk.reserve.bytes=", TestReserve)))
	r.Must(r.Src.CreateTopic("t", 1, 1))
	r.Produce(r.Src, "t", "a=1")
	r.Must(r.create(r.spec("t")))
	r.awaitSame("t")
	LeaveFree(t, TestReserve*7/8, r.Dst.Broker(1))
	r.RunFor(15 * time.Second)
	r.Produce(r.Src, "t", "b=1")
	r.awaitState("t", mirrorapi.Retrying, "cannot append")
	LeaveFree(t, 4*TestReserve, r.Dst.Broker(1))
	r.awaitSame("t")
}

func TestMirrorTopicTakesTheControllersDefault(t *testing.T) {
	r := newMirrorRun(t, 1, OneNode(), Layout{Controllers: 1, Brokers: 3})
	controller := r.Dst.Controllers()[0]
	r.Must(r.Dst.Shutdown(controller))
	r.Must(r.Dst.Configure(controller, ControllersDefaults...))
	r.Dst.Restart(controller)
	r.Must(r.Src.CreateTopic("orders", 1, 1))
	var plan mirrorapi.Plan
	r.Await(func() (err error) {
		plan, err = askMirror[mirrorapi.Plan](r, protocol.MirrorCreate, r.spec("orders"))
		return err
	})
	r.awaitSame("orders")
	replicas := r.Dst.NewestImage().Topics.Partition("orders", 0).Replicas
	r.Expect(len(replicas) == 2 && plan.Topics[0].ReplicationFactor == 2, "the replicas are %v, and the plan is %+v", replicas, plan.Topics)
}
