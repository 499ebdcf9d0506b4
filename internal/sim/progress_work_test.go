package sim_test

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	. "github.com/ottla-io/ottla/internal/sim"
	"github.com/ottla-io/ottla/internal/storage"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// This file has the works of TestProgressSeeds.

// create makes the run's topic on brokers 1 to 3. Each record of fill gets a segment of its own.
func (r *progressRun) create(partitions int32, configs ...string) {
	r.t.Helper()
	topic := protocol.CreateTopicsRequestCreatableTopic{Name: WorkloadTopic, NumPartitions: -1, ReplicationFactor: -1}
	for p := range partitions {
		topic.Assignments = append(topic.Assignments, protocol.CreateTopicsRequestCreatableReplicaAssignment{
			PartitionIndex: p, BrokerIds: []int32{1 + p%3, 1 + (p+1)%3, 1 + (p+2)%3},
		})
	}
	for _, config := range append(configs, "internal.segment.bytes=1000") {
		key, value, _ := strings.Cut(config, "=")
		topic.Configs = append(topic.Configs, protocol.CreateTopicsRequestCreatableTopicConfig{Name: key, Value: &value})
	}
	resp, err := r.Request(r.Broker(1), &protocol.CreateTopicsRequest{TimeoutMs: 4000, Topics: []protocol.CreateTopicsRequestCreatableTopic{topic}}, 7)
	r.must(err)
	r.must(kerr.FromCode(resp.(*protocol.CreateTopicsResponse).Topics[0].ErrorCode))
	r.awaitInSync()
}

// fill writes records with one key to every partition.
func (r *progressRun) fill(records int) {
	r.t.Helper()
	r.act(func(a *Actor) {
		for p := range int32(len(r.NewestImage().Topics.ByName(WorkloadTopic).Partitions)) {
			for range records {
				b := record.NewBuilder(0, record.None)
				b.Append(a.Client.Now().UnixMilli(), []byte("key"), make([]byte, 600))
				batch, err := b.Build()
				a.Fail(err)
				req := ProduceTo(WorkloadTopic, batch)
				req.TopicData[0].PartitionData[0].Index = p
				_, err = Retry(a, a.Leader(WorkloadTopic, p), 9, req, func(r *protocol.ProduceResponse) int16 {
					return r.Responses[0].PartitionResponses[0].ErrorCode
				})
				a.Fail(err)
			}
		}
	})
}

// alter changes a setting of the run's topic, and waits until the brokers have it.
func (r *progressRun) alter(key, value string) {
	r.t.Helper()
	const topicResource = 2
	resp, err := r.Request(r.Broker(1), &protocol.IncrementalAlterConfigsRequest{Resources: []protocol.IncrementalAlterConfigsRequestAlterConfigsResource{{
		ResourceType: topicResource, ResourceName: WorkloadTopic,
		Configs: []protocol.IncrementalAlterConfigsRequestAlterableConfig{{Name: key, Value: &value}},
	}}}, 1)
	r.must(err)
	r.must(kerr.FromCode(resp.(*protocol.IncrementalAlterConfigsResponse).Responses[0].ErrorCode))
	r.RunFor(r.Cost(2, 10))
}

func partitionLog(m *Member, partition int32) *storage.Log {
	return m.Node.Logs().Log(storage.TopicPartition{Topic: WorkloadTopic, Partition: partition})
}

// The active controller fails, under the timeouts of the guide's "Fail over in seconds".
func progressOfElection(t *testing.T, seed uint64, set Nuisance) {
	const slowestFsync = 170 * time.Millisecond // that the guide allows
	controllers := 3
	if set.Has(MinorityDown) {
		controllers = 5
	}
	r := newProgressRun(t, seed, controllers, "controller.quorum.fetch.timeout.ms=1000", "controller.quorum.election.timeout.ms=500")
	r.create(1)
	r.Nuisances = r.Afflict(set)
	r.RunFor(r.Workload.Between(time.Second, 2*time.Second))
	r.await("an active controller", func() bool { return r.ActiveController() != nil })
	if set.Has(SlowFsyncs) {
		r.SlowDown(slowestFsync, r.Controllers()...)
	}
	old := r.ActiveController()
	if r.Crashes.Chance(0.5) {
		r.Kill(old)
	} else {
		old.Machine.Freeze()
	}
	// A round has a pre-vote and a vote, of up to two election timeouts each, and the candidate's write. Votes
	// split by chance, and often on slow disks. The winner then commits the first records of its epoch.
	rounds := time.Duration(4)
	if set.Has(SlowFsyncs) {
		rounds = 20
	}
	round := 4*r.setting("controller.quorum.election.timeout.ms") + 2*r.Fsync
	r.within(r.setting("controller.quorum.fetch.timeout.ms")+rounds*round+r.Cost(4, 12), func() bool {
		return slices.ContainsFunc(r.Controllers(), func(m *Member) bool { return m != old && m.Running && m.Node.Controller().Active() })
	})
}

// A follower that has missed some segments starts again.
func progressOfRejoin(t *testing.T, seed uint64, set Nuisance) {
	const segments = 10
	r := newProgressRun(t, seed, 3)
	r.create(1)
	r.Nuisances = r.Afflict(set)
	follower := r.Broker(2)
	r.must(r.Shutdown(follower))
	r.fill(segments)
	r.Restart(follower)
	// The broker registers, and a later heartbeat unfences it. A fetch or an ISR change that came too early is retried.
	waits := 2*r.setting("broker.heartbeat.interval.ms") + r.setting("replica.fetch.backoff.ms") + r.setting("replica.fetch.wait.max.ms")
	r.within(waits+r.Cost(20+segments, 50+5*segments), func() bool { return slices.Contains(r.partitionState().ISR, follower.ID) })
}

// Broker 4 takes over the replica of broker 3.
func progressOfReassignment(t *testing.T, seed uint64, set Nuisance) {
	const segments = 10
	r := newProgressRun(t, seed, 3)
	r.create(1)
	r.fill(segments)
	r.Nuisances = r.Afflict(set)
	target := []int32{2, 1, 4}
	r.reassignVia(r.Broker(1), WorkloadTopic, target)
	waits := r.setting("replica.fetch.backoff.ms") + r.setting("replica.fetch.wait.max.ms")
	r.within(waits+r.Cost(10+segments, 20+5*segments), func() bool {
		p := r.partitionState()
		return slices.Equal(p.Replicas, target) && len(p.ISR) == len(target)
	})
}

// A replica moves to the other log directory of its broker.
func progressOfMove(t *testing.T, seed uint64, set Nuisance) {
	const segments = 10
	r := newProgressRun(t, seed, 3)
	r.create(1)
	r.fill(segments)
	r.Nuisances = r.Afflict(set)
	m, to := r.Broker(2), FirstDir
	if strings.HasPrefix(r.logOf(m).Dir(), to) {
		to = SecondDir
	}
	resp, err := r.Request(m, &protocol.AlterReplicaLogDirsRequest{Dirs: []protocol.AlterReplicaLogDirsRequestAlterReplicaLogDir{{
		Path: to, Topics: []protocol.AlterReplicaLogDirsRequestAlterReplicaLogDirTopic{{Name: WorkloadTopic, Partitions: []int32{0}}},
	}}}, 2)
	r.must(err)
	r.must(kerr.FromCode(resp.(*protocol.AlterReplicaLogDirsResponse).Results[0].Partitions[0].ErrorCode))
	// The mover pauses once, while the controller stores the replica's new directory.
	r.within(r.setting("replica.fetch.backoff.ms")+r.Cost(6, 30+5*segments), func() bool { return strings.HasPrefix(r.logOf(m).Dir(), to) })
}

// Many partitions become dirty at once. A cleaner may have just gone to sleep, but must not sleep again.
func progressOfCompaction(t *testing.T, seed uint64, set Nuisance) {
	const partitions = 24
	r := newProgressRun(t, seed, 3)
	r.create(partitions)
	r.fill(3)
	r.Nuisances = r.Afflict(set)
	r.alter("cleanup.policy", "compact")
	r.within(r.setting("log.cleaner.backoff.ms")+r.Cost(0, 20*partitions), func() bool {
		return r.onAllReplicas(func(m *Member) bool {
			for p := range int32(partitions) {
				if partitionLog(m, p).CleanedOffset() < 2 {
					return false
				}
			}
			return true
		})
	})
}

// All records expire at once. No broker may wait for a second check.
func progressOfRetention(t *testing.T, seed uint64, set Nuisance) {
	const segments = 10
	r := newProgressRun(t, seed, 3, "log.retention.check.interval.ms=10000")
	r.create(1)
	r.fill(segments)
	r.Nuisances = r.Afflict(set)
	r.alter("retention.ms", "1")
	const retries = 3 * time.Second // of a check that has met an unapplied metadata record
	r.within(r.setting("log.retention.check.interval.ms")+retries+r.Cost(1, 5*segments), func() bool {
		return r.onAllReplicas(func(m *Member) bool { return r.logOf(m).Size() == 0 })
	})
}

// The leader uploads its sealed segments, and all replicas then delete their local copies.
func progressOfUpload(t *testing.T, seed uint64, set Nuisance) {
	const segments = 10
	r := newProgressRun(t, seed, 3, append(slices.Clone(TierSettings), "ottla.remote.storage.url=file:///remote",
		"remote.log.manager.task.interval.ms=3000", "rlmm.config.remote.log.metadata.topic.replication.factor=3")...)
	r.create(1, "remote.storage.enable=true", "local.retention.bytes=1", "retention.ms=-1")
	r.fill(2)
	r.await("the first upload", func() bool { return r.logOf(r.Broker(1)).Copied() > 0 })
	r.Nuisances = r.Afflict(set)
	r.fill(segments)
	// The leader's task uploads, and a follower's next task learns of that. Each upload commits two records.
	const retries = 3 * time.Second
	waits := 2*r.setting("remote.log.manager.task.interval.ms") + r.setting("log.retention.check.interval.ms") + retries
	r.within(waits+r.Cost(8*segments, 5*segments), func() bool {
		return r.onAllReplicas(func(m *Member) bool { return len(r.logOf(m).Segments()) == 1 })
	})
}

// A broker starts with a flipped bit in a sealed segment.
func progressOfRepair(t *testing.T, seed uint64, set Nuisance) {
	r := newProgressRun(t, seed, 3)
	r.create(1)
	r.fill(5)
	r.Nuisances = r.Afflict(set)
	m := r.Broker(2)
	path := r.segmentFile(m, 1) + ".log"
	intact, err := m.Machine.Disk().ReadFile(path)
	r.must(err)
	r.whileDown(m, func() { r.editFile(m, path, flipBit(0, 100, 1)) })
	r.await("the restart", func() bool { return m.Running })
	const firstScrub = 2 * time.Second
	r.within(firstScrub+time.Second+r.Cost(10, 30), func() bool {
		now, _ := m.Machine.Disk().ReadFile(path) // the file is missing during the swap
		return bytes.Equal(now, intact)
	})
}

// A producer commits a transaction with records on three brokers.
func progressOfMarkers(t *testing.T, seed uint64, set Nuisance) {
	r := newProgressRun(t, seed, 3)
	r.create(WorkloadPartitions)
	r.must(r.CreateTopic(txn.StateTopic, WorkloadPartitions, 3))
	r.Nuisances = r.Afflict(set)
	r.act(func(a *Actor) {
		c := &Counter{Actor: a, ID: "id", V2: a.Workload.Chance(0.5)}
		a.Fail(c.CommitValue("value"))
	})
	// The leaders append the markers and their followers fetch them. No timer is part of that.
	r.within(10*time.Millisecond+r.Cost(4, 10), func() bool {
		for p := range int32(WorkloadPartitions) {
			leader := r.Broker(r.NewestImage().Topics.Partition(WorkloadTopic, p).Leader)
			if partitionLog(leader, p).LastStableOffset() < 2 {
				return false
			}
		}
		return true
	})
}

// A group's only offset expires.
func progressOfExpiry(t *testing.T, seed uint64, set Nuisance) {
	const retention = 3 * time.Second
	r := newProgressRun(t, seed, 3, "offsets.retention.check.interval.ms=5000")
	r.create(1)
	r.must(r.CreateTopic(group.OffsetsTopic, 1, 3, "cleanup.policy=compact"))
	r.Nuisances = r.Afflict(set)
	hasOffset := func() (found bool) {
		r.act(func(a *Actor) {
			resp, err := Retry(a, a.Leader(group.OffsetsTopic, 0), 7, &protocol.OffsetFetchRequest{GroupId: "g"},
				func(r *protocol.OffsetFetchResponse) int16 { return r.ErrorCode })
			a.Fail(err)
			found = len(resp.Topics) > 0
			a.PauseFor(RetryBackoff)
		})
		return found
	}
	r.act(func(a *Actor) {
		req := protocol.NewOffsetCommitRequest()
		req.GroupId, req.RetentionTimeMs = "g", retention.Milliseconds()
		req.Topics = []protocol.OffsetCommitRequestTopic{{Name: WorkloadTopic, Partitions: make([]protocol.OffsetCommitRequestPartition, 1)}}
		_, err := Retry(a, a.Leader(group.OffsetsTopic, 0), 4, req, func(r *protocol.OffsetCommitResponse) int16 { return r.Topics[0].Partitions[0].ErrorCode })
		a.Fail(err)
	})
	r.expect(hasOffset(), "the offset has expired at once")
	r.within(retention+r.setting("offsets.retention.check.interval.ms")+r.Cost(3, 5), func() bool { return !hasOffset() })
}

// A pass fails because its topic is deleted. That is no reason to leave the other logs dirty.
func TestCleanerGoesOnAfterAnAbortedPass(t *testing.T) {
	r := newProgressRun(t, 1, 1, "log.cleaner.io.max.bytes.per.second=5000")
	r.Nuisances = r.Afflict(0) // none
	r.must(r.CreateTopic("doomed", 1, 4, "cleanup.policy=compact", "internal.segment.bytes=1000"))
	r.create(1, "cleanup.policy=compact")
	r.topic = "doomed"
	r.act(func(a *Actor) {
		for i := range 20 {
			r.put(a, fmt.Sprint(i), strings.Repeat("x", 600), false)
		}
	})
	r.topic = WorkloadTopic
	r.RunFor(r.setting("log.cleaner.backoff.ms") - r.Now() + 3*time.Second)
	doomed := r.Broker(1).Node.Logs().Log(storage.TopicPartition{Topic: "doomed"})
	r.expect(r.Broker(1).Node.Logs().CleanerStats().Bytes > 0 && doomed.CleanedOffset() <= 0, "no pass is under way")
	r.fill(3)
	_, err := r.Request(r.Broker(1), &protocol.DeleteTopicsRequest{TopicNames: []string{"doomed"}, TimeoutMs: 1000}, 5)
	r.must(err)
	r.within(3*time.Second, func() bool { return partitionLog(r.Broker(1), 0).CleanedOffset() >= 2 })
}
