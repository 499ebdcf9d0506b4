package coordinator_test

import (
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	. "github.com/ottla-io/ottla/internal/sim"
	. "github.com/ottla-io/ottla/test/support/simtest"
)

// playNewGroup runs a story in a cluster that has a group coordinator, but no share group and no WorkloadTopic.
func playNewGroup(t *testing.T, story func(shareRun)) {
	t.Helper()
	PlayTiered(t, 1, []string{"share.coordinator.state.topic.num.partitions=1"}, func(base *TierRun) {
		r := shareRun{base}
		r.Must(r.CreateTopic(group.OffsetsTopic, 1, 3))
		r.Await("the coordinator runs", func() bool { return r.LeaderOf(group.OffsetsTopic) != nil })
		story(r)
	})
}

func (r shareRun) createJobsOn(replicas ...int32) {
	_, err := r.Request(r.LeaderOf(group.OffsetsTopic), CreateOn(WorkloadTopic, replicas), 7)
	r.Must(err)
	r.Await("the topic has a leader", func() bool { return r.Leading() != nil })
	r.TopicID = r.Log(r.Leading()).TopicID()
}

func (r shareRun) createJobs() { r.createJobsOn(1, 2, 3) }

func (r shareRun) otherThanCoordinator() *Member {
	return r.Brokers()[slices.IndexFunc(r.Brokers(), func(m *Member) bool { return m != r.LeaderOf(group.OffsetsTopic) })]
}

func (r shareRun) setGroupConfig(key, value string) {
	r.setGroupConfigAt(r.Broker(1), key, value)
	r.RunFor(time.Second)
}

func (r shareRun) setGroupConfigAt(broker *Member, key, value string) {
	resp, err := r.Request(broker, &protocol.IncrementalAlterConfigsRequest{Resources: []protocol.IncrementalAlterConfigsRequestAlterConfigsResource{{
		ResourceType: groupConfig, ResourceName: ShareGroupID, Configs: []protocol.IncrementalAlterConfigsRequestAlterableConfig{{Name: key, Value: &value}},
	}}}, 1)
	r.Must(err)
	r.Must(kerr.FromCode(resp.(*protocol.IncrementalAlterConfigsResponse).Responses[0].ErrorCode))
}

// subscriber is the part of a member that talks to the group coordinator.
type subscriber struct {
	shareRun
	id         string
	epoch      int32
	isAssigned bool
}

func (r shareRun) subscribe(id string) *subscriber {
	s := &subscriber{shareRun: r, id: id}
	s.beat(WorkloadTopic)
	return s
}

func (s *subscriber) beat(topics ...string) {
	s.Await("a heartbeat succeeds", func() bool {
		to := s.LeaderOf(group.OffsetsTopic)
		if to == nil {
			return false
		}
		resp, _ := s.Request(to, &protocol.ShareGroupHeartbeatRequest{GroupId: ShareGroupID, MemberId: s.id, MemberEpoch: s.epoch, SubscribedTopicNames: topics}, 1)
		r, ok := resp.(*protocol.ShareGroupHeartbeatResponse)
		if !ok || r.ErrorCode != kerr.None {
			return false
		}
		s.epoch = r.MemberEpoch
		s.isAssigned = r.Assignment != nil && len(r.Assignment.TopicPartitions) > 0
		return true
	})
}

func (s *subscriber) leave() {
	s.epoch = -1
	s.beat()
}

// fetcher waits for the assignment, as a client does.
func (s *subscriber) fetcher() *shareClient {
	s.Await("the member has the partition", func() bool {
		s.beat(WorkloadTopic)
		return s.isAssigned
	})
	return s.member(s.id)
}

func (r shareRun) describedGroup() protocol.ShareGroupDescribeResponseDescribedGroup {
	resp, err := r.Request(r.LeaderOf(group.OffsetsTopic), &protocol.ShareGroupDescribeRequest{GroupIds: []string{ShareGroupID}}, 1)
	r.Must(err)
	return resp.(*protocol.ShareGroupDescribeResponse).Groups[0]
}

func (r shareRun) groupState() string { return r.describedGroup().GroupState }

func (r shareRun) groupEpoch() int32 { return r.describedGroup().GroupEpoch }

func (r shareRun) restartCoordinator() {
	old := r.LeaderOf(group.OffsetsTopic)
	r.Must(r.Shutdown(old))
	r.Restart(old)
	r.Await("all replicas are in sync", func() bool { return r.AllRunning() && r.AllInSync() })
}

func TestAShareGroupGetsTheFirstRecordsOfATopicThatIsYoungerThanItsSubscription(t *testing.T) {
	for name, meanwhile := range map[string]func(*subscriber) *subscriber{
		"nothing happens": func(s *subscriber) *subscriber { return s },
		"the coordinator moves before it sees the topic": func(s *subscriber) *subscriber {
			s.restartCoordinator()
			return s
		},
		"the coordinator moves before the state exists": func(s *subscriber) *subscriber {
			s.Must(s.CreateTopic(share.StateTopic, 1, 3, "max.message.bytes=1"))
			s.beat()
			s.restartCoordinator()
			s.AlterResource(topicConfig, share.StateTopic, "max.message.bytes=1000000")
			return s
		},
		"the member is replaced before its next heartbeat": func(s *subscriber) *subscriber {
			s.leave()
			s.restartCoordinator()
			return s.subscribe("b")
		},
		"the member subscribes to another topic and back": func(s *subscriber) *subscriber {
			s.beat("other")
			return s
		},
		"the topic is created again": func(s *subscriber) *subscriber {
			s.fetcher().acquires(0, 99, 1)
			_, err := s.Request(s.Leading(), &protocol.DeleteTopicsRequest{TopicNames: []string{WorkloadTopic}, TimeoutMs: 3000}, 5)
			s.Must(err)
			s.Await("the topic is gone", func() bool { return s.Leading() == nil })
			s.createJobs()
			s.produce(100)
			return s
		},
	} {
		t.Run(name, func(t *testing.T) {
			playNewGroup(t, func(r shareRun) {
				s := r.subscribe("a")
				r.createJobs()
				r.produce(100)
				meanwhile(s).fetcher().acquires(0, 99, 1)
			})
		})
	}
}

func TestAShareGroupsOwnResetSettingAppliesToANewTopic(t *testing.T) {
	playNewGroup(t, func(r shareRun) {
		r.setGroupConfig("share.auto.offset.reset", "latest")
		s := r.subscribe("a")
		r.createJobs()
		r.produce(100)
		s.beat(WorkloadTopic)
		r.produce(10)
		s.fetcher().acquires(100, 109, 1)
	})
}

func TestAStableShareGroupSkipsNothingThatIsWrittenLater(t *testing.T) {
	for _, movesCoordinator := range []bool{false, true} {
		playNewGroup(t, func(r shareRun) {
			r.createJobs()
			r.produce(100)
			s := r.subscribe("a")
			r.Expect(r.groupState() == "Stable", "after the join the group is %s", r.groupState())
			r.produce(10)
			if movesCoordinator {
				r.restartCoordinator()
			}
			s.fetcher().acquires(100, 109, 1)
		})
	}
}

// The member joins although the partition has no leader. Its group is Stable once it knows the end offset.
func TestAShareGroupIsNotStableWithoutAnEndOffset(t *testing.T) {
	playNewGroup(t, func(r shareRun) {
		leader := r.otherThanCoordinator()
		r.createJobsOn(leader.ID)
		r.produce(100)
		r.Must(r.Shutdown(leader))
		s := r.subscribe("a")
		r.RunFor(5 * time.Second)
		r.Expect(r.groupState() == "Assigning", "without the end offset the group is %s", r.groupState())
		r.Restart(leader)
		r.Await("the group is Stable", func() bool { return r.groupState() == "Stable" })
		r.produce(10)
		s.fetcher().acquires(100, 109, 1)
	})
}

// Unlike an administrator's offset, the end offset that the coordinator has found must follow a truncation.
func TestAFoundEndOffsetIsNoAdministratorsOffset(t *testing.T) {
	playNewGroup(t, func(r shareRun) {
		r.createJobs()
		r.produce(100)
		r.subscribe("a").fetcher()
		state := r.storedState()
		r.Expect(state.StartOffset == 100 && !state.Untouched, "the stored state is %+v", state)
	})
}

// An application that sets the strategy and subscribes at once can be faster than the coordinator's metadata.
func TestAResetSettingAppliesAlthoughTheCoordinatorHasNotSeenItYet(t *testing.T) {
	for _, strategy := range []string{"earliest", "by_duration:PT1H"} {
		for _, lag := range []time.Duration{200 * time.Millisecond, 1500 * time.Millisecond} {
			playNewGroup(t, func(r shareRun) {
				r.createJobs()
				r.produce(100)
				r.LeaderOf(group.OffsetsTopic).Machine.SlowDownQueue("metadata-loader", lag)
				r.setGroupConfigAt(r.otherThanCoordinator(), "share.auto.offset.reset", strategy)
				r.subscribe("a").fetcher().acquires(0, 99, 1)
			})
		}
	}
}

// playWithoutController runs a story on a topic of 100 records, after all controllers were killed.
func playWithoutController(t *testing.T, story func(shareRun)) {
	t.Helper()
	playNewGroup(t, func(r shareRun) {
		r.Must(r.CreateTopic(share.StateTopic, 1, 3))
		r.createJobs()
		r.produce(100)
		r.RunFor(time.Second)
		for _, controller := range r.Controllers() {
			r.Kill(controller)
		}
		story(r)
	})
}

// The join is not held, because a client that closes during its join sends no leave.
func TestAShareGroupStartsWithoutAController(t *testing.T) {
	playWithoutController(t, func(r shareRun) {
		began := r.Now()
		s := r.subscribe("a")
		took := r.Now() - began
		r.Expect(took < 100*time.Millisecond && r.groupState() == "Stable", "the join took %v, and the group is %s", took, r.groupState())
		r.produce(10)
		r.RunFor(4500 * time.Millisecond)
		r.Expect(len(r.describedTopics()) == 1, "the partition has no state before the member's next heartbeat")
		s.fetcher().acquires(100, 109, 1)
	})
}

func (r shareRun) describedTopics() []protocol.DescribeShareGroupOffsetsResponseTopic {
	resp, err := r.Request(r.LeaderOf(group.OffsetsTopic), &protocol.DescribeShareGroupOffsetsRequest{
		Groups: []protocol.DescribeShareGroupOffsetsRequestGroup{{GroupId: ShareGroupID}},
	}, 0)
	r.Must(err)
	return resp.(*protocol.DescribeShareGroupOffsetsResponse).Groups[0].Topics
}

func (r shareRun) describesStart(offset int64) {
	topics := r.describedTopics()
	r.Expect(len(topics) == 1 && topics[0].Partitions[0].StartOffset == offset, "the group's offsets are %+v", topics)
}

func TestTheStartOfAGroupThatLeftAtOnceIsDescribed(t *testing.T) {
	playWithoutController(t, func(r shareRun) {
		r.subscribe("a").leave()
		r.RunFor(5 * time.Second)
		r.describesStart(100)
	})
}

func (r shareRun) deleteJobsOffsets() {
	resp, err := r.Request(r.LeaderOf(group.OffsetsTopic), &protocol.DeleteShareGroupOffsetsRequest{
		GroupId: ShareGroupID, Topics: []protocol.DeleteShareGroupOffsetsRequestTopic{{TopicName: WorkloadTopic}},
	}, 0)
	r.Must(err)
	deleted := resp.(*protocol.DeleteShareGroupOffsetsResponse)
	r.Must(kerr.FromCode(deleted.ErrorCode))
	r.Must(kerr.FromCode(deleted.Responses[0].ErrorCode))
}

func TestAStartCanBeDeletedBeforeItHasState(t *testing.T) {
	playWithoutController(t, func(r shareRun) {
		r.subscribe("a").leave()
		r.deleteJobsOffsets()
		r.RunFor(5 * time.Second)
		r.Expect(len(r.describedTopics()) == 0, "the deleted offset has come back")
		r.produce(10)
		s := r.subscribe("b")
		r.produce(10)
		s.fetcher().acquires(110, 119, 1)
	})
}

// An administrator's reset has the group's epoch, and fences only older ones.
func TestAnEmptyGroupCreatesStateInAnEpochThatAResetFences(t *testing.T) {
	playWithoutController(t, func(r shareRun) {
		r.subscribe("a").leave()
		r.RunFor(5 * time.Second)
		state := r.storedState()
		r.Expect(state.StartOffset == 100 && state.StateEpoch < r.groupEpoch(), "in group epoch %d, the stored state is %+v", r.groupEpoch(), state)
	})
}

func TestTheNextCoordinatorCreatesTheStateOfAnEmptyGroup(t *testing.T) {
	playNewGroup(t, func(r shareRun) {
		r.createJobs()
		r.produce(100)
		r.Must(r.CreateTopic(share.StateTopic, 1, 3, "max.message.bytes=1"))
		r.subscribe("a").leave()
		r.RunFor(time.Minute)
		r.AlterResource(topicConfig, share.StateTopic, "max.message.bytes=1000000")
		r.Expect(len(r.describedTopics()) == 0, "the first coordinator has created the state")
		r.restartCoordinator()
		r.RunFor(5 * time.Second)
		r.describesStart(100)
	})
}

func TestAStartThatIsChosenAgainGetsItsOwnWait(t *testing.T) {
	playWithoutController(t, func(r shareRun) {
		r.subscribe("a").leave()
		r.RunFor(3 * time.Second)
		r.deleteJobsOffsets()
		s := r.subscribe("b")
		r.RunFor(2 * time.Second)
		r.Expect(len(r.describedTopics()) == 0, "the wait for the deleted start has confirmed the new one")
		r.produce(10)
		s.fetcher().acquires(100, 109, 1)
	})
}
