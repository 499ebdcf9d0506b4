package sim_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica/unmirrored"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// This file has the walks of TestUpkeepSeeds that concern a log's files.

func (r *tableRun) partitionState() *image.Partition {
	return r.NewestImage().Topics.Partition(r.topicName(), 0)
}

// createPair makes a topic with two replicas the run's topic.
func (r *tableRun) createPair(configs ...string) []*Member {
	r.topic = "pair"
	r.must(r.CreateTopic(r.topic, 1, 2, append(configs, "min.insync.replicas=1")...))
	r.RunFor(time.Second)
	return []*Member{r.Broker(r.partitionState().Replicas[0]), r.Broker(r.partitionState().Replicas[1])}
}

func (r *tableRun) reassignVia(m *Member, topic string, replicas []int32) {
	resp, err := r.Request(m, &protocol.AlterPartitionReassignmentsRequest{
		TimeoutMs: 4000, AllowReplicationFactorChange: true, Topics: []protocol.AlterPartitionReassignmentsRequestReassignableTopic{
			{Name: topic, Partitions: []protocol.AlterPartitionReassignmentsRequestReassignablePartition{{Replicas: replicas}}},
		},
	}, 0)
	r.must(err)
	r.must(kerr.FromCode(resp.(*protocol.AlterPartitionReassignmentsResponse).Responses[0].Partitions[0].ErrorCode))
}

// walkDamage damages one of two replicas, while the other runs, is down or is gone for good. If the other runs,
// the damage must be repaired and compaction must go on. If not, a reassignment must replace it in time.
func walkDamage(t *testing.T, seed uint64, rand *envsim.Rand) {
	fate := pick(rand, "runs", "runs", "is down", "is unregistered")
	r := newTableRun(t, seed, nil, "log.cleaner.enable=false", fmt.Sprint("ottla.log.scrub.enable=", rand.Chance(0.5)))
	policy := map[bool]string{true: "compact", false: "delete"}[fate == "runs"]
	pair, victim := r.createPair(slices.Concat(smallSegments, []string{"cleanup.policy=" + policy, "min.cleanable.dirty.ratio=0.001"})...), rand.IntN(2)
	damaged, other := pair[victim], pair[1-victim]
	r.do(func(a *Actor) {
		for i := range 60 + rand.IntN(60) {
			r.put(a, fmt.Sprint("key", i), "value", false)
		}
	})
	edit := cutAtBatch(1 + rand.IntN(10))
	if fate != "runs" {
		r.must(r.Shutdown(other))
	} else if rand.Chance(0.5) {
		edit = flipBit(rand.IntN(10), 61+rand.IntN(10), 1<<rand.IntN(8))
	}
	path := r.segmentFile(damaged, rand.IntN(len(r.logOf(damaged).Segments())-1)) + ".log"
	r.must(r.Configure(damaged, "log.cleaner.enable=true"))
	r.whileDown(damaged, func() { r.editFile(damaged, path, edit) })
	r.await("the restart", func() bool { return damaged.Running })
	r.RunFor(rand.Between(0, 5*time.Second))
	if fate == "runs" {
		r.awaitInSync()
		r.await("compaction", func() bool { return r.logOf(damaged).CleanedOffset() > 0 })
		r.must(r.compareTables())
		return
	}
	limit, target := 6*time.Minute, []int32{damaged.ID, 6 - damaged.ID - other.ID}
	if fate == "is unregistered" {
		_, err := r.Request(damaged, &protocol.UnregisterBrokerRequest{BrokerId: other.ID}, 0)
		r.must(err)
		limit = time.Minute
	}
	r.reassignVia(damaged, r.topic, target)
	for end := r.Now() + limit; !slices.Equal(r.partitionState().Replicas, target); r.RunFor(time.Second) {
		r.expect(r.Now() < end, "the other replica %s, and the reassignment has not finished after %v", fate, limit)
	}
}

// walkCompactedPair writes and deletes large and small values while one of two replicas is away, and may
// elect that one uncleanly. A returning replica has room for twice the leader's log, however large its own is. It must
// rejoin, with a compaction history that lies within its log. Only records that the election has lost may need more room.
func walkCompactedPair(t *testing.T, seed uint64, rand *envsim.Rand) {
	r := newDiskRun(t, seed, nil, fmt.Sprint("ottla.compaction.hold.ms=", pick(rand, 0, 0, 2000)), "log.segment.delete.delay.ms=10")
	pair := r.createPair(slices.Concat(EagerCompaction[:3], []string{"min.cleanable.dirty.ratio=0"})...)
	write := func() {
		r.do(func(a *Actor) {
			r.put(a, "large", pick(rand, "", "small", strings.Repeat("x", TestReserve/2)), false)
			r.put(a, fmt.Sprint("key", rand.IntN(3)), pick(rand, "", "value"), false)
		})
		r.traffic(rand.Between(time.Second, 4*time.Second))
	}
	r.RunFor(6 * time.Second) // the ballast is written
	wasUnclean := false
	for range 3 {
		write()
		i := rand.IntN(2)
		away, stays := pair[i], pair[1-i]
		awayEnd := r.logOf(away).EndOffset()
		r.must(r.Shutdown(away))
		write()
		var lostBytes int64
		if rand.Chance(0.3) {
			lostBytes = unmirrored.Bytes(r.logOf(stays), awayEnd)
			r.must(r.Shutdown(stays))
			r.Restart(away)
			r.await("the restart", func() bool { return away.Running })
			_, err := r.Request(away, &protocol.ElectLeadersRequest{ElectionType: uncleanElection, TimeoutMs: 4000,
				TopicPartitions: []protocol.ElectLeadersRequestTopicPartitions{{Topic: r.topic, Partitions: []int32{0}}}}, 2)
			r.must(err)
			away, stays, wasUnclean = stays, away, true
		}
		r.Restart(away)
		r.rejoinWithRoom(away, stays, lostBytes)
		LeaveFree(r.t, 1<<30, away)
		for _, m := range pair {
			log := r.logOf(m)
			r.expect(log.CompactionHistory().GapsTo <= log.EndOffset(), "the log of %s ends at %d, and has the history %+v", m.Name, log.EndOffset(), log.CompactionHistory())
		}
		if !wasUnclean { // as in Kafka, a truncation does not bring back the values that the removed records had superseded
			r.must(r.compareTables())
		}
	}
}

// rejoinWithRoom waits for a replica that has room for twice its leader's log. It may have the last copy of records
// that the leader has lost. If those don't fit into that room, it must keep them and say so, and rejoin once they fit.
func (r *diskRun) rejoinWithRoom(m, leader *Member, lostBytes int64) {
	r.t.Helper()
	room := TestReserve/4 + 2*r.logOf(leader).Size()
	journals := int64(len(m.Config.LogDirs)) * r.Layout.Fsyncs.JournalFixedBytes // which its start has yet to create
	LeaveFree(r.t, TestReserve+room+journals, m)
	if lostBytes > room {
		r.await("a blocked truncation", func() bool { return r.AllRunning() && r.active(condition.TruncationBlocked) > 0 })
		r.expect(r.logOf(m).EndOffset() > r.logOf(leader).EndOffset(), "%s has truncated records that it could not set aside", m.Name)
		LeaveFree(r.t, TestReserve+room+lostBytes, m)
	}
	r.awaitInSync()
}

// walkRetention cuts brokers from the controller, and removes a topic's retention limit before any record has
// reached it. No replica may delete a record, whichever leads afterwards.
func walkRetention(t *testing.T, seed uint64, rand *envsim.Rand) {
	retention := rand.Between(20*time.Second, 40*time.Second)
	r := newTableRun(t, seed, append([]string{fmt.Sprint("retention.ms=", retention.Milliseconds())}, smallSegments...), "log.retention.check.interval.ms=500")
	r.do(func(a *Actor) {
		for i := range 60 {
			r.put(a, fmt.Sprint("key", i), "value", false)
		}
	})
	connected, controller := r.Broker(-1), r.Controllers()[0]
	for _, m := range someOf(rand, r.Brokers(), 0.7) {
		if m != connected {
			if r.Cut(controller.Name, m.Name); rand.Chance(0.7) {
				r.Cut(m.Name, controller.Name)
			}
		}
	}
	r.RunFor(rand.Between(0, retention/2))
	resp, err := r.Request(connected, &protocol.IncrementalAlterConfigsRequest{Resources: []protocol.IncrementalAlterConfigsRequestAlterConfigsResource{{
		ResourceType: 2, ResourceName: WorkloadTopic, Configs: []protocol.IncrementalAlterConfigsRequestAlterableConfig{{Name: "retention.ms", Value: new("-1")}},
	}}}, 1)
	r.must(err)
	r.must(kerr.FromCode(resp.(*protocol.IncrementalAlterConfigsResponse).Responses[0].ErrorCode))
	r.RunFor(rand.Between(0, 2*retention))
	for _, m := range someOf(rand, r.Brokers(), 0.2) {
		r.Kill(m)
		r.Restart(m)
	}
	r.HealAll()
	r.RunFor(session)
	r.awaitInSync()
	for _, m := range r.Brokers() {
		r.expect(r.logOf(m).StartOffset() == 0, "the log of %s starts at %d", m.Name, r.logOf(m).StartOffset())
	}
}

// walkTiers stops the two replicas of the tiers' metadata in turns, in a cluster that allows unclean elections,
// and lets the store fail. A long outage must raise a condition, and every record must stay readable.
func walkTiers(t *testing.T, seed uint64, rand *envsim.Rand) {
	PlayTiered(t, int(seed), []string{
		"unclean.leader.election.enable=true", "unclean.leader.election.interval.ms=2000",
		"rlmm.config.remote.log.metadata.topic.replication.factor=2", "rlmm.config.remote.log.metadata.topic.min.isr=1",
	}, func(r *TierRun) {
		r.Create(3, "unclean.leader.election.enable=false", "min.insync.replicas=1")
		r.Fill(2, 20)
		r.Settle()
		holders := []*Member{r.MetadataReplica(true), r.MetadataReplica(false)}
		for step := range int64(6) {
			if m := pick(rand, holders...); m.Running {
				r.Must(r.Shutdown(m))
			} else {
				r.Restart(m)
				r.Await("the restart", func() bool { return m.Running })
			}
			r.Fill(4+2*step, rand.IntN(25))
			r.RunFor(rand.Between(0, 6*time.Second))
		}
		for _, m := range holders {
			if !m.Running {
				r.Restart(m)
			}
		}
		if r.Settle(); rand.Chance(0.5) {
			r.Bucket().Outage = errors.New("no route to host")
			r.Fill(100, 30)
			r.RunFor(rand.Between(25*time.Second, time.Minute))
			r.Expect(r.HasCondition(r.Leading(), condition.RemoteStoreFailing), "the leader does not report the store's outage")
			r.Bucket().Outage = nil
		}
		for _, m := range r.Brokers() { // so that no broker remembers the segments
			r.Must(r.Shutdown(m))
			r.Restart(m)
			r.Settle()
		}
		r.Check()
	})
}
