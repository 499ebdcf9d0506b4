package sim

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/rpc"
)

// newMirroredTopic mirrors topic t, with three records, between two single nodes.
func newMirroredTopic(t *testing.T, sourceSettings []string, topicSettings ...string) *mirrorRun {
	r := newMirrorRun(t, 1, oneNode(sourceSettings...), oneNode("log.retention.ms=1000", "log.retention.check.interval.ms=500", "log.initial.task.delay.ms=0"))
	r.must(r.src.createTopic("t", 1, 1, topicSettings...))
	r.produce(r.src, "t", "a=1", "b=1")
	r.produce(r.src, "t", "c=1")
	r.must(r.create(r.spec("t.*")))
	r.awaitSame("t")
	return r
}

func (r *mirrorRun) setting(topic, key string) string {
	return r.dst.newestImage().Configs.Get(image.ResourceTopic, topic)[key]
}

func TestMirrorFollowsItsSource(t *testing.T) {
	r := newMirroredTopic(t, []string{"log.retention.hours=100"})
	r.must(errors.Join(r.src.createTopic("t2", 2, 1, "cleanup.policy=compact"), r.src.createTopic("other", 1, 1), r.addPartitions(r.src, "t", 2)))
	r.must(r.setTopicConfig(r.src, "t", "max.message.bytes", "5000000"))
	r.produce(r.src, "t2", "a=1")
	r.must(r.deleteRecords(r.src, "t", 1))
	r.awaitSame("t", "t2")
	r.RunFor(10 * time.Second)
	r.must(r.sameRecords("t")) // the destination's default retention is a second
	r.expect(r.dst.newestImage().Topics.ByName("other") == nil, "a topic outside the pattern was created")
	r.expect(r.setting("t", "max.message.bytes") == "5000000" && r.setting("t2", "cleanup.policy") == "compact", "the settings are not the source's")

	// The source deletes records that the mirror has never seen, up to the middle of a batch and then all.
	for _, offset := range []int64{5, -1} {
		r.must(r.do(protocol.MirrorPause))
		r.produce(r.src, "t", "d=1")
		r.produce(r.src, "t", "e=1", "f=1")
		r.must(r.deleteRecords(r.src, "t", offset))
		r.must(r.do(protocol.MirrorResume))
		r.awaitSame("t")
	}
	r.expect(slices.ContainsFunc(r.logged, func(line string) bool { return strings.HasPrefix(line, "The source deleted records") }), "no warning")
	r.promote(mirrorapi.Promotion{})
	r.expect(r.setting("t", "retention.ms") == "360000000", "retention.ms is %s after the promotion", r.setting("t", "retention.ms"))
}

func TestMirrorTopicIsReadOnly(t *testing.T) {
	r := newMirroredTopic(t, nil)
	p, err := r.tryProduce(r.dst, "t", r.batchOf("x=1"))
	r.expect(errors.Is(err, kerr.PolicyViolation) && strings.Contains(*p.ErrorMessage, "mirror m"), "a write got %v", err)
	for _, err := range []error{
		r.deleteRecords(r.dst, "t", 1), r.addPartitions(r.dst, "t", 2), r.setTopicConfig(r.dst, "t", "retention.ms", "1"),
		r.setTopicConfig(r.dst, "t", "cleanup.policy", "compact"),
	} {
		r.expect(errors.Is(err, kerr.PolicyViolation), "a change got %v", err)
	}
	r.must(r.setTopicConfig(r.dst, "t", "segment.bytes", "2000000"))

	// A local transaction that has added the partition must be able to end, without taking an offset.
	resp, err := r.dst.request(r.dst.broker(1), &protocol.WriteTxnMarkersRequest{Markers: []protocol.WriteTxnMarkersRequestWritableTxnMarker{
		{ProducerId: 7, Topics: []protocol.WriteTxnMarkersRequestWritableTxnMarkerTopic{{Name: "t", PartitionIndexes: []int32{0}}}},
	}}, 1)
	r.must(err)
	r.must(kerr.FromCode(resp.(*protocol.WriteTxnMarkersResponse).Markers[0].Topics[0].Partitions[0].ErrorCode))
	r.must(r.sameRecords("t"))

	r.must(r.dst.Shutdown(r.dst.broker(1)))
	r.dst.Restart(r.dst.broker(1))
	r.RunUntil(time.Minute, r.dst.allRunning)
	_, err = r.tryProduce(r.dst, "t", r.batchOf("x=1"))
	r.expect(errors.Is(err, kerr.PolicyViolation), "a write after a restart got %v", err)
	r.refused(r.do(protocol.MirrorDelete), "still belongs to mirror m")

	r.promote(mirrorapi.Promotion{})
	r.produce(r.dst, "t", "x=1")
	r.must(r.do(protocol.MirrorDelete))
	r.expect(len(r.entries()) == 0, "the deleted mirror has left state")
}

func TestMirrorRefusesBadInput(t *testing.T) {
	r := newMirrorRun(t, 1, oneNode(), Layout{Controllers: 1, Brokers: 2})
	r.must(errors.Join(r.src.createTopic("t", 1, 1), r.src.createTopic("both", 1, 1), r.dst.createTopic("both", 1, 1)))
	r.RunFor(time.Second)
	with := func(change func(*mirrorapi.Spec)) mirrorapi.Spec {
		spec := r.spec("t")
		change(&spec)
		return spec
	}
	r.refused(r.create(r.spec(".*")), "topic both exists here")
	r.refused(r.create(r.spec("nothing")), "no topic of the source matches")
	r.refused(r.create(r.spec("t)|(b")), "--topics")
	r.refused(r.create(with(func(s *mirrorapi.Spec) { s.Mirror = "a b" })), "is invalid")
	r.refused(r.create(with(func(s *mirrorapi.Spec) { s.Source = []string{"source-b1:1"} })), "cannot use the source")
	r.refused(r.create(with(func(s *mirrorapi.Spec) { s.Source = []string{r.dst.broker(2).addr} })), "cannot mirror itself")
	r.must(r.create(with(func(s *mirrorapi.Spec) { s.DryRun = true })))

	r.must(r.dst.Shutdown(r.dst.broker(2)))
	r.await(func() error {
		if err := r.create(r.spec("t")); err == nil || !strings.Contains(err.Error(), "broker 2 is down") {
			return fmt.Errorf("a mirror without broker 2 got %w", err)
		}
		return nil
	})
	img := r.dst.newestImage()
	r.expect(img.Topics.ByName("t") == nil && len(r.entries()) == 0, "something was created")
}

func TestMirrorKeepsOtherBrokersOut(t *testing.T) {
	r := newMirroredTopic(t, nil)
	register := func() error { // as Kafka does, without the private field
		req := protocol.NewBrokerRegistrationRequest()
		req.BrokerId, req.ClusterId, req.IncarnationId[0] = 9, clusterID, 1
		req.LogDirs = append(req.LogDirs, [16]byte{9})
		for _, f := range r.dst.newestImage().Cluster.Broker(1).Features {
			req.Features = append(req.Features, protocol.BrokerRegistrationRequestFeature{Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max})
		}
		resp, err := r.dst.request(&Member{addr: r.dst.broker(1).controllerAddr()}, req, 4)
		r.must(err)
		return kerr.FromCode(resp.(*protocol.BrokerRegistrationResponse).ErrorCode)
	}
	r.refused(register(), "UNSUPPORTED_VERSION")
	r.promote(mirrorapi.Promotion{})
	r.must(r.do(protocol.MirrorDelete))
	r.must(register())
}

func TestMirrorCopiesGroupOffsets(t *testing.T) {
	r := newMirroredTopic(t, nil)
	expectOffset := func(group string, want int64) {
		t.Helper()
		r.RunFor(15 * time.Second)
		got := r.committed(group, "t")
		r.expect(got.CommittedOffset == want, "group %s has offset %d, want %d", group, got.CommittedOffset, want)
	}
	r.commit(r.src, "g", "t", 2, 40)
	r.commit(r.src, "ahead", "t", 100, 0)
	r.commit(r.src, "moved", "t", 1, 0)
	r.commit(r.src, "plain", "t", 1, -1) // as with assign() and a commit without a leader epoch
	expectOffset("g", 2)
	r.expect(r.committed("g", "t").CommittedLeaderEpoch == -1, "the commit has the source's leader epoch")
	expectOffset("ahead", 3)

	r.commit(r.dst, "moved", "t", 3, 0) // its consumer now reads the mirror
	r.commit(r.src, "g", "t", 1, 40)    // a reset
	r.commit(r.dst, "plain", "t", 3, -1)
	expectOffset("g", 1)
	expectOffset("moved", 3)
	expectOffset("plain", 3)

	r.commit(r.src, "g", "t", 3, 40)
	r.promote(mirrorapi.Promotion{})
	r.commit(r.src, "g", "t", 0, 40)
	expectOffset("g", 3)
	expectOffset("plain", 3)
}

// No broker of such a source is the coordinator of any group.
func TestPromotionFromASourceThatHasNeverHadAGroup(t *testing.T) {
	r := newMirroredTopic(t, nil)
	r.commit(r.dst, "local", "t", 2, -1)
	r.promote(mirrorapi.Promotion{})
	r.expectOffset("local", "t", 2)
}

// The group has moved here for another topic.
func TestPromotionAwaitsAGroupInUseThatLacksAnOffset(t *testing.T) {
	r := newMirroredTopic(t, nil)
	r.commit(r.src, "other", "t", 0, 0)
	r.RunFor(15 * time.Second) // creates __consumer_offsets
	join := protocol.NewJoinGroupRequest()
	join.GroupId, join.SessionTimeoutMs, join.RebalanceTimeoutMs, join.ProtocolType = "g", 20_000, 20_000, "consumer"
	join.Protocols = []protocol.JoinGroupRequestProtocol{{Name: "range"}}
	_, err := r.dst.request(r.dst.broker(1), join, 3)
	r.must(err)
	r.commit(r.src, "g", "t", 2, 0)
	_, err = r.attempt(mirrorapi.Promotion{})
	r.refused(err, "stop its consumers there")
	r.promote(mirrorapi.Promotion{}) // the member's session expires
	r.expect(r.committed("g", "t").CommittedOffset == 2, "the group has no offset")
}

func TestFailoverRemembersThatTheSourceHasDeletedATopic(t *testing.T) {
	r := newMirroredTopic(t, nil)
	r.deleteTopic(r.src, "t")
	r.awaitState("t", mirrorapi.Stopped, "no longer lists")
	r.cutLink()
	r.restart(r.dst, r.dst.broker(1))
	r.promote(mirrorapi.Promotion{Force: true})
	r.applyRetention()
	r.expect(r.setting("t", "retention.ms") == "-1", "the only copy has retention.ms=%s", r.setting("t", "retention.ms"))
}

func TestFailoverStartsWatchingTheSourceOfAPausedMirror(t *testing.T) {
	r := newMirroredTopic(t, nil)
	r.must(r.do(protocol.MirrorPause))
	r.promote(mirrorapi.Promotion{Force: true})
	r.produce(r.src, "t", "late=1")
	r.await(func() error { return r.hasCondition(condition.MirrorSourceWritten) })
}

// The old coordinator has given the group up, and the new one has not begun to load it.
func TestPromotionAwaitsAGroupThatChangesItsCoordinator(t *testing.T) {
	for _, away := range []time.Duration{7 * time.Second, time.Minute} {
		r := newMirroredTopic(t, nil)
		r.commit(r.src, "g", "t", 1, 0)
		r.RunFor(15 * time.Second)
		r.commit(r.src, "g", "t", 3, 0)
		m := r.src.broker(1)
		groups := m.node.Groups()
		partition := groups.PartitionOf("g")
		epoch := knownImage(r.src).Topics.Partition("__consumer_offsets", partition).LeaderEpoch
		m.machine.Do("unload", func() { groups.OnResignation(partition, -1) })
		r.After(away, "load", func() { m.machine.Do("load", func() { groups.OnElection(partition, epoch) }) })
		r.promote(mirrorapi.Promotion{})
		got := r.committed("g", "t").CommittedOffset
		r.expect(got == 3, "the group is at offset %d", got)
	}
}

func TestPromotionWaitsForTheSource(t *testing.T) {
	r := newMirroredTopic(t, nil)
	r.must(r.src.createTopic("t2", 1, 1))
	r.commit(r.src, "g", "t", 1, 0)
	join := protocol.NewJoinGroupRequest()
	join.GroupId, join.SessionTimeoutMs, join.RebalanceTimeoutMs, join.ProtocolType = "g", 20_000, 20_000, "consumer"
	join.Protocols = []protocol.JoinGroupRequestProtocol{{Name: "range"}}
	_, err := r.src.request(r.src.broker(1), join, 3)
	r.must(err)
	r.awaitSame("t2")
	b := r.batchOf("d=1")
	b.SetProducer(77, 0, 0)
	_, err = r.tryProduce(r.src, "t", b)
	r.must(err)
	r.awaitSame("t")
	r.commit(r.dst, "other", "t", 0, 0) // creates __consumer_offsets
	_, err = r.attempt(mirrorapi.Promotion{QuietMs: 5000})
	r.refused(err, "producer 77")
	r.refused(err, `group \"g\" has members at the source`)

	r.promote(mirrorapi.Promotion{Topics: []string{"t2"}})
	r.produce(r.dst, "t2", "x=1")
	_, err = r.tryProduce(r.dst, "t", r.batchOf("x=1"))
	r.refused(err, "POLICY_VIOLATION")
	r.promote(mirrorapi.Promotion{QuietMs: 5000})

	// A local producer with the same id and sequence is no duplicate.
	b = r.batchOf("local=1")
	b.SetProducer(77, 0, 0)
	p, err := r.tryProduce(r.dst, "t", b)
	r.expect(err == nil && p.BaseOffset == 4, "a local producer with a mirrored id got offset %d, %v", p.BaseOffset, err)

	r.RunFor(10 * time.Second)
	r.expect(r.hasCondition(condition.MirrorSourceWritten) != nil, "a condition without a write")
	r.must(r.src.createTopic("t3", 1, 1))
	r.produce(r.src, "t", "late=1")
	r.await(func() error { return r.hasCondition(condition.MirrorSourceWritten) })
	r.expect(r.dst.newestImage().Topics.ByName("t3") == nil, "a promoted mirror has created a topic")
}

func TestFailoverAbortsOpenTransactions(t *testing.T) {
	r := newMirroredTopic(t, nil)
	_, p, err := leaderReplica(r.src, "t", 0)
	r.must(err)
	b := r.batchOf("open=1")
	b.SetProducer(5, 0, 0)
	b.SetTransactional()
	batch, _ := b.Build()
	r.src.broker(1).machine.Do("append", func() {
		log, _ := r.src.broker(1).node.Replicas().CoordinatorLog("t", 0)
		_, epoch := p.Leadership()
		_, err = log.AppendAsLeader(epoch, batch)
	})
	r.RunFor(time.Second)
	r.must(err)
	r.awaitSame("t")
	_, err = r.attempt(mirrorapi.Promotion{})
	r.refused(err, "open transaction of producer 5")

	r.src.Kill(r.src.broker(1))
	r.await(func() error { return r.hasCondition(condition.MirrorFailing) })
	report := r.promote(mirrorapi.Promotion{Force: true}).Partitions[0]
	r.expect(slices.Equal(report.Open, []mirrorapi.Transaction{{ProducerID: 5, FirstOffset: 3}}) && report.LagMs > 29_000, "the report is %+v", report)
	_, p, _ = leaderReplica(r.dst, "t", 0)
	r.expect(p.Log().LastStableOffset() == 5 && len(p.Log().AbortedTxns(0, 5)) == 1, "the transaction is not aborted")
	r.RunFor(10 * time.Second)
	r.expect(r.hasCondition(condition.MirrorFailing) != nil, "a failed-over mirror still needs its source")
}

// Each case changes the source behind the mirror's back. The partition must stop and keep its records.
func TestMirrorStopsForAnotherSource(t *testing.T) {
	loseLastRecord := func(r *mirrorRun) {
		m := r.src.broker(1)
		_, p, _ := leaderReplica(r.src, "t", 0)
		r.cutLink()
		m.machine.Do("lose", func() { r.must(p.Log().TruncateTo(2)) })
		r.must(r.src.Shutdown(m))
		r.src.Restart(m)
		r.RunUntil(time.Minute, r.src.allRunning)
		clear(r.src.conns)
	}
	for name, c := range map[string]struct {
		change    func(r *mirrorRun)
		cause     string
		isDurable bool
	}{
		"lost":      {loseLastRecord, "has lost records", true},
		"rewritten": {func(r *mirrorRun) { loseLastRecord(r); r.produce(r.src, "t", "x=1"); r.produce(r.src, "t", "y=1") }, "differs from the mirror", true},
		"deleted":   {func(r *mirrorRun) { r.deleteTopic(r.src, "t") }, "no longer lists", false},
		"re-created": {func(r *mirrorRun) {
			r.deleteTopic(r.src, "t")
			r.must(r.src.createTopic("t", 1, 1))
			r.produce(r.src, "t", "w=1", "x=1", "y=1", "z=1")
		}, "re-created", false},
		"replaced": {func(r *mirrorRun) {
			m := r.src.broker(1)
			r.src.Kill(m)
			m.machine, r.src.conns = m.machine.Restart(), map[string]*rpc.Client{}
			r.format(r.src, m, "AAAAAAAAAAAAAAAAAAAAAw", "-new")
			r.must(r.src.StartAll())
			r.must(r.src.createTopic("t", 1, 1))
			r.produce(r.src, "t", "w=1", "x=1", "y=1", "z=1")
		}, "has been replaced", false},
	} {
		t.Run(name, func(t *testing.T) {
			r := newMirroredTopic(t, nil)
			before, _, _, _ := committedRecords(r.dst, "t", 0)
			c.change(r)
			r.HealAll()
			r.awaitState("t", mirrorapi.Stopped, c.cause)
			r.await(func() error { return r.hasCondition(condition.MirrorStopped) })
			after, _, _, _ := committedRecords(r.dst, "t", 0)
			r.expect(slices.Equal(before, after), "the mirror has changed from %q to %q", before, after)
			_, err := r.attempt(mirrorapi.Promotion{})
			r.expect(err != nil, "a stopped topic was promoted")
			isStored := strings.Contains(r.entries()["ottla.mirror.topic.t"], "stopped")
			r.expect(isStored == c.isDurable, "stored: %t", isStored)

			if name == "deleted" || name == "replaced" {
				notes := r.promote(mirrorapi.Promotion{Force: true, Topics: []string{"t"}}).Notes
				r.applyRetention()
				r.expect(r.setting("t", "retention.ms") == "-1" && len(notes) == 1, "the only copy has retention.ms=%s, and the notes are %q", r.setting("t", "retention.ms"), notes)
				r.produce(r.dst, "t", "x=1")
			} else {
				r.deleteTopic(r.dst, "t")
				r.awaitSame("t")
			}
			r.RunFor(2 * time.Second)
			r.expect(r.hasCondition(condition.MirrorStopped) != nil, "the condition stays")
		})
	}
}

// A new leader of the source has a high watermark below the mirror's end, until its frozen follower returns.
func TestMirrorWaitsForALaggingHighWatermark(t *testing.T) {
	r := newMirrorRun(t, 1, Layout{Controllers: 1, Brokers: 3}, oneNode())
	r.must(r.src.createTopic("t", 1, 3))
	r.must(r.create(r.spec("t")))
	r.RunFor(5 * time.Second)
	r.produce(r.src, "t", "a=1")
	r.RunFor(20 * time.Millisecond)
	r.must(r.sameRecords("t"))
	replicas := knownImage(r.src).Topics.Partition("t", 0).Replicas
	frozen := r.src.broker(replicas[2]).machine
	frozen.Freeze()
	r.src.Kill(r.src.broker(replicas[0]))
	r.RunFor(1500 * time.Millisecond)
	_, leader, err := leaderReplica(r.src, "t", 0)
	r.expect(err == nil && leader.HighWatermark() == 0, "the new leader's high watermark does not lag: %v", err)
	r.RunFor(20 * time.Second)
	frozen.Thaw()
	r.produce(r.src, "t", "b=1")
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
	r := newMirrorRun(t, 1, oneNode(), Layout{Controllers: 1, Brokers: 2, Settings: []string{"default.replication.factor=2", "replica.lag.time.max.ms=30000"}})
	r.must(r.src.createTopic("t", 1, 1))
	const batches, batchBytes = 24, 500_000
	for range batches {
		r.await(func() error {
			b := record.NewBuilder(0, record.None)
			b.Append(r.src.client.Now().UnixMilli(), nil, make([]byte, batchBytes))
			_, err := r.tryProduce(r.src, "t", b)
			return err
		})
	}
	spec := r.spec("t")
	spec.Throttle = new(int64(batchBytes))
	r.must(r.create(spec))
	r.RunFor(5 * time.Second)
	p := r.partition("t", 0)
	r.expect(p.End >= 3 && p.End <= 7 && p.Lag == batches-p.HighWatermark, "after 5 s at a batch a second: %+v", p)

	lag := r.dst.broker(p.Leader).node.Mirrors().Lags()[0]
	r.expect(lag.Offsets >= p.Lag && lag.Offsets < batches && lag.Longest > time.Second, "the metrics have %+v", lag)

	// The leader must not run ahead of a follower in the ISR.
	follower := r.dst.broker(3 - p.Leader)
	r.Cut(follower.name, r.dst.broker(p.Leader).name)
	r.await(func() error {
		_, err := askMirror[mirrorapi.Plan](r, protocol.MirrorAlter, mirrorapi.Spec{Mirror: mirrorName, Throttle: new(int64(0))})
		return err
	})
	r.RunFor(10 * time.Second)
	_, leader, _ := leaderReplica(r.dst, "t", 0)
	r.expect(leader.Log().EndOffset() < batches, "the leader has copied everything without its follower")
	r.HealAll()
	r.await(func() error {
		if p := r.partition("t", 0); p.HighWatermark != batches {
			return fmt.Errorf("the copy stands at %+v", p)
		}
		return nil
	})
}

// The mirror's log is empty at offset 3, so it has no batch to compare when the source's log starts again at 0.
func TestMirrorStopsAnEmptyLogWhoseSourceHasLostItsOwn(t *testing.T) {
	r := newMirroredTopic(t, nil)
	r.must(r.deleteRecords(r.src, "t", 3))
	r.awaitSame("t")
	r.restart(r.src, r.src.broker(1))
	r.awaitState("t", mirrorapi.Copying, "")
	r.must(r.do(protocol.MirrorPause))
	r.expect(r.partition("t", 0).Lag == -1, "a paused partition claims to have no lag")
	r.loseLogAndWrite(5)
	r.must(r.do(protocol.MirrorResume))
	r.awaitState("t", mirrorapi.Stopped, "has lost its log")
	r.await(func() error { return r.hasCondition(condition.MirrorStopped) })
	r.deleteTopic(r.dst, "t")
	r.awaitSame("t")
}

func TestMirrorForgetsTheDebtOfAnEarlierThrottle(t *testing.T) {
	r := newMirroredTopic(t, nil)
	setThrottle := func(bytes int64) {
		_, err := askMirror[mirrorapi.Plan](r, protocol.MirrorAlter, mirrorapi.Spec{Mirror: mirrorName, Throttle: &bytes})
		r.must(err)
	}
	setThrottle(1)
	r.produce(r.src, "t", "large="+strings.Repeat("x", 10_000))
	r.awaitSame("t")
	r.produce(r.src, "t", "d=1")
	r.RunFor(10 * time.Second)
	r.expect(r.sameRecords("t") != nil, "the throttle has no effect")
	setThrottle(1 << 20)
	r.awaitSame("t")
}

func TestMirrorLeavesTheDiskReserve(t *testing.T) {
	r := newMirrorRun(t, 1, oneNode(), oneNode(fmt.Sprint("ottla.log.disk.reserve.bytes=", testReserve)))
	r.must(r.src.createTopic("t", 1, 1))
	r.produce(r.src, "t", "a=1")
	r.must(r.create(r.spec("t")))
	r.awaitSame("t")
	disks := &diskRun{tableRun: &tableRun{t: t}}
	disks.leaveFree(testReserve*7/8, r.dst.broker(1))
	r.RunFor(15 * time.Second)
	r.produce(r.src, "t", "b=1")
	r.awaitState("t", mirrorapi.Retrying, "cannot append")
	disks.leaveFree(4*testReserve, r.dst.broker(1))
	r.awaitSame("t")
}
