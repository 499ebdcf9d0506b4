package group

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator/group/consumer"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/uuid"
)

const widePartitions = membership.InlineWork + 2

// slowJobs is a world with one large topic, whose jobs run only when the test says so.
type slowJobs struct {
	env.Env
	*world
	t    *testing.T
	held []func()
}

func newSlowJobs(t *testing.T) *slowJobs {
	w := &slowJobs{t: t, world: newWorld()}
	w.Env, w.settings = w.clock, map[string]string{"group.consumer.assignment.interval.ms": "0", "group.share.assignment.interval.ms": "0"}
	clear(w.topics)
	w.topics["wide"] = Topic{Name: "wide", ID: uuid.UUID{1}, Partitions: widePartitions}
	w.svc = NewService(w, testConfig(), Deps{Topics: w.topics, Logs: w.logs, Host: acceptingShareHost{testHost{w: w.world}}})
	w.svc.OnElection(PartitionFor("g", 2), w.epoch)
	w.clock.settle()
	return w
}

// acceptingShareHost has a share coordinator that accepts every operation.
type acceptingShareHost struct{ testHost }

func (acceptingShareHost) RunStateOp(_ share.Op, _ share.Key, in share.State, done func(share.State, error)) {
	done(in, nil)
}

func (w *slowJobs) Go(_ string, job func()) { w.held = append(w.held, job) }

func (w *slowJobs) finishJob() {
	w.t.Helper()
	if len(w.held) != 1 {
		w.t.Fatalf("%d jobs are running, want 1", len(w.held))
	}
	w.held[0]()
	w.held = nil
	w.clock.settle()
}

// expectPartitions sends the heartbeat of a member that owns nothing.
func (w *slowJobs) expectPartitions(req consumerBeat, want int) {
	w.t.Helper()
	req.TopicPartitions = []protocol.ConsumerGroupHeartbeatRequestTopicPartitions{}
	got := 0
	for _, topic := range w.beat(req).Assignment.TopicPartitions {
		got += len(topic.Partitions)
	}
	if got != want {
		w.t.Fatalf("%s has %d partitions, want %d", req.MemberId, got, want)
	}
}

func TestLargeAssignmentRunsAsJob(t *testing.T) {
	w := newSlowJobs(t)
	if r := w.beat(consumerBeat{MemberId: "a"}); r.MemberEpoch != 1 || r.HeartbeatIntervalMs != 250 {
		t.Errorf("while the job runs: %+v", r)
	}
	w.expectPartitions(consumerBeat{MemberId: "b"}, 0)
	w.finishJob()
	w.expectState(t, "epoch=3 target=2")
	w.expectPartitions(consumerBeat{MemberId: "a"}, widePartitions)
	w.finishJob()
	w.expectPartitions(consumerBeat{MemberId: "b"}, 0) // a has not released them
	w.expectPartitions(consumerBeat{MemberId: "a"}, widePartitions/2)
	w.expectPartitions(consumerBeat{MemberId: "b"}, widePartitions/2)
	w.expectState(t, "Stable")
}

func TestStaticMemberInheritsRunningAssignment(t *testing.T) {
	w, instance := newSlowJobs(t), new("i")
	w.beat(consumerBeat{MemberId: "a", InstanceId: instance})
	w.beat(consumerBeat{MemberId: "a", InstanceId: instance, MemberEpoch: membership.StaticLeaveEpoch})
	w.beat(consumerBeat{MemberId: "b", InstanceId: instance})
	w.finishJob()
	w.expectPartitions(consumerBeat{MemberId: "b", InstanceId: instance, MemberEpoch: 1}, widePartitions)
}

func TestObsoleteAssignmentIsDropped(t *testing.T) {
	for name, meanwhile := range map[string]func(*slowJobs){
		"another member joins": func(w *slowJobs) { w.beat(consumerBeat{MemberId: "b"}) },
		"the group is deleted": func(w *slowJobs) {
			w.svc.DeleteGroups(&rpc.Context{}, &protocol.DeleteGroupsRequest{GroupsNames: []string{"g"}}, func(*protocol.DeleteGroupsResponse) {})
			w.clock.settle()
		},
	} {
		w := newSlowJobs(t)
		w.beat(consumerBeat{MemberId: "a"})
		w.beat(consumerBeat{MemberId: "a", MemberEpoch: membership.LeaveEpoch})
		meanwhile(w)
		before := w.state()
		if w.finishJob(); w.state() != before {
			t.Errorf("%s: the state went from %q to %q", name, before, w.state())
		}
	}
}

func TestRegexOverManyTopicsRunsAsJob(t *testing.T) {
	w, a := newSlowJobs(t), consumerBeat{MemberId: "a"}
	clear(w.topics)
	add := func(name string) {
		n := len(w.topics)
		w.topics[name] = Topic{Name: name, ID: uuid.UUID{2, byte(n), byte(n >> 8)}, Partitions: 1}
	}
	for i := range membership.InlineWork {
		add(fmt.Sprint(i))
	}
	add("secret")
	add("early")
	w.expectPartitions(a, 0)
	w.finishJob()
	add("late")
	w.expectPartitions(a, 1)
	w.expectPartitions(a, 1)
	w.finishJob()
	w.expectPartitions(a, 2)
	if w.beat(a); len(w.held) > 0 {
		t.Error("a job runs although no topic has changed")
	}
}

func TestSharePartitionsInitializedDuringAssignment(t *testing.T) {
	w := newSlowJobs(t)
	w.topics["late"] = Topic{Name: "late", ID: uuid.UUID{2}, Partitions: 1}
	beat := func(topics ...string) (assigned int) {
		w.svc.ShareGroupHeartbeat(&rpc.Context{}, &protocol.ShareGroupHeartbeatRequest{GroupId: "g", MemberId: "a", SubscribedTopicNames: topics},
			func(r *protocol.ShareGroupHeartbeatResponse) { assigned = len(r.Assignment.TopicPartitions) })
		w.clock.advance(100 * time.Millisecond) // each partition's end offset is an event
		return assigned
	}
	for jobs := range 2 { // the first job starts before the partitions have state
		beat("wide", "late")
		if got := beat("wide", "late"); got != 0 {
			t.Fatalf("%d topics are assigned after %d jobs", got, jobs)
		}
		w.finishJob()
	}
	if got := beat("wide", "late"); got != 2 {
		t.Errorf("%d topics are assigned, want 2", got)
	}
}

// subscribe lets a member join, or join again with another subscription.
func (w *slowJobs) subscribe(id, regex string, topics ...string) {
	w.t.Helper()
	req := &consumerBeat{
		GroupId: "g", MemberId: id, RebalanceTimeoutMs: 60_000, SubscribedTopicRegex: &regex,
		SubscribedTopicNames: append([]string{}, topics...), TopicPartitions: []protocol.ConsumerGroupHeartbeatRequestTopicPartitions{},
	}
	w.svc.ConsumerGroupHeartbeat(&rpc.Context{APIVersion: 1}, req, func(r *protocol.ConsumerGroupHeartbeatResponse) {
		if r.ErrorCode != 0 {
			w.t.Errorf("member %s got %+v", id, r)
		}
	})
	w.clock.settle()
}

func (w *slowJobs) addTopics(n int) {
	for range n {
		i := len(w.topics)
		name := fmt.Sprint("topic-", i)
		w.topics[name] = Topic{Name: name, ID: uuid.UUID{2, byte(i), byte(i >> 8)}, Partitions: 1}
	}
}

func TestJoinAndLeaveLookOnlyAtTopicsThatChange(t *testing.T) {
	w := newSlowJobs(t)
	w.addTopics(1000)
	w.subscribe("first", "topic-.*", "wide") // its assignment stays with a job
	w.topicLookups.Store(0)
	for i := range 10 {
		w.subscribe(fmt.Sprint(i), "topic-.*", "wide", "topic-1", "missing")
		w.beat(consumerBeat{MemberId: fmt.Sprint(i), MemberEpoch: membership.LeaveEpoch})
	}
	if got := w.topicLookups.Load(); got != 20 {
		t.Errorf("10 joins and 10 leaves looked up %d topics, want only the missing one each time", got)
	}
}

func TestHashFollowsTheSubscriptions(t *testing.T) {
	w, random := newSlowJobs(t), rand.New(rand.NewPCG(1, 2))
	clear(w.topics)
	name := func() string { return fmt.Sprint("topic-", random.IntN(30)) }
	for step := range 500 {
		id := fmt.Sprint(random.IntN(4))
		switch random.IntN(20) {
		case 0:
			w.addTopics(1)
			w.subscribe(id, "", name())
		case 1, 2, 3:
			w.beat(consumerBeat{MemberId: id, MemberEpoch: membership.LeaveEpoch})
		default:
			w.subscribe(id, []string{"", "", "topic-1.*", "topic-.*2"}[random.IntN(4)], name(), name())
		}
		w.svc.runtime.Do(PartitionFor("g", 2), "check the hash", func(s *shard) {
			g, exists := groupAs[*consumer.Group](s, "g")
			if !exists {
				return
			}
			read := maps.Clone(w.topics)
			maps.DeleteFunc(read, func(name string, _ Topic) bool { return !g.SubscribedTo(name) })
			if want := membership.TopicsHash(g.Cluster, maps.Keys(read)); g.Hash != want {
				t.Fatalf("step %d: the hash is %d, want %d", step, g.Hash, want)
			}
		}, func(err error) { t.Fatal(err) })
		w.clock.settle()
	}
}

// silentShareHost has a share coordinator that never responds.
type silentShareHost struct{ testHost }

func (silentShareHost) RunStateOp(share.Op, share.Key, share.State, func(share.State, error)) {}

func TestShareHeartbeatsStayCheapWhilePartitionsAreInitialized(t *testing.T) {
	w := newWorld()
	w.svc = NewService(w.clock, testConfig(), Deps{Topics: w.topics, Logs: w.logs, Host: silentShareHost{testHost{w: w}}})
	w.svc.OnElection(PartitionFor("g", 2), w.epoch)
	w.clock.settle()
	epoch := int32(membership.JoinEpoch)
	beat := func(topics ...string) {
		req := &protocol.ShareGroupHeartbeatRequest{GroupId: "g", MemberId: "a", MemberEpoch: epoch, SubscribedTopicNames: topics}
		w.svc.ShareGroupHeartbeat(&rpc.Context{}, req, func(r *protocol.ShareGroupHeartbeatResponse) { epoch = r.MemberEpoch })
		w.clock.advance(2 * time.Second)
	}
	beat("t", "late")
	beat()
	w.topicLookups.Store(0)
	beat()
	if got := w.topicLookups.Load(); got != 0 {
		t.Errorf("a heartbeat that changes nothing looked up %d topics", got)
	}
	before := epoch
	w.topics["late"] = Topic{Name: "late", ID: uuid.UUID{9}, Partitions: 1}
	beat()
	if epoch != before+1 {
		t.Errorf("a new topic took the epoch from %d to %d", before, epoch)
	}
}
