package group

import (
	"fmt"
	"testing"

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
		w.clock.settle()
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
