package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/bench/beside"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

const (
	groupTopic                     = "wide"
	groupPartitions, patternTopics = 2000, 20_000
	heartbeatInterval              = 500 * time.Millisecond
	// waves is the number of steps in which all members are replaced.
	waves = 4
	// settleWithin bounds the wait for one rebalance.
	settleWithin = 2 * time.Minute
)

func prepareGroup(ctx context.Context, r *run) error {
	if err := r.awaitCoordinators(ctx); err != nil {
		return err
	}
	return r.createOnStubs(ctx, []string{groupTopic}, groupPartitions)
}

func preparePattern(ctx context.Context, r *run) error {
	if err := r.awaitCoordinators(ctx); err != nil {
		return err
	}
	return r.createOnStubs(ctx, numbered("topic", patternTopics), 1)
}

// awaitCoordinators has the offsets topic created and loaded, before a stub broker could get a part of it.
func (r *run) awaitCoordinators(ctx context.Context) error {
	conn, err := beside.Dial(r.node.Addr)
	if err != nil {
		return err
	}
	defer conn.Close()
	return beside.Until(ctx, "the group coordinators", 50*time.Millisecond, func() bool {
		for _, group := range numbered("group", 20) {
			_, errFind := beside.Ask[*protocol.FindCoordinatorResponse](conn, 3, &protocol.FindCoordinatorRequest{Key: group}, patience)
			resp, err := beside.Ask[*protocol.OffsetFetchResponse](conn, 7, &protocol.OffsetFetchRequest{GroupId: group}, patience)
			if errFind != nil || err != nil || isCoordinatorMissing(errorOf("OffsetFetch", resp.ErrorCode)) {
				return false
			}
		}
		return true
	})
}

// member takes part in a group until ctx ends, and then leaves it. It calls owns with the number of its partitions.
type member func(ctx context.Context, conn *beside.Conn, group string, owns func(partitions int)) error

// group is a crowd of members.
type group struct {
	*crowd
	member  member
	share   int          // the partitions of each member
	settled atomic.Int64 // the members that own their share
}

// rolling returns the load of a group that starts, and whose members are then replaced in waves.
func rolling(partitions int, m member) func(context.Context, *run, *crowd) (func() error, error) {
	return func(ctx context.Context, _ *run, c *crowd) (func() error, error) {
		if partitions%c.size != 0 || c.size%waves != 0 {
			return nil, fmt.Errorf("%d members must divide %d partitions evenly, and form %d equal waves", c.size, partitions, waves)
		}
		g := &group{crowd: c, member: m, share: partitions / c.size}
		var stop [waves]func()
		c.beforeLeaving = func() {
			for _, stopWave := range stop {
				stopWave()
			}
		}
		return func() error {
			for i := range stop {
				stop[i] = g.startWave(ctx)
			}
			for i := range stop {
				if err := g.awaitSettled(); err != nil {
					return err
				}
				stop[i]()
				stop[i] = g.startWave(ctx)
			}
			return g.awaitSettled()
		}, nil
	}
}

// startWave starts members, and returns the function that waits until they have left.
func (g *group) startWave(ctx context.Context) (stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	var members sync.WaitGroup
	for range g.size / waves {
		members.Go(func() { g.note(g.runMember(ctx)) })
	}
	return func() {
		cancel()
		members.Wait()
	}
}

func (g *group) runMember(ctx context.Context) error {
	conn, err := g.dial(net.Dialer{})
	if err != nil {
		return err
	}
	defer conn.Close()
	var counted int64
	owns := func(partitions int) {
		before := counted
		counted = 0
		if partitions == g.share {
			counted = 1
		}
		g.settled.Add(counted - before)
	}
	defer owns(0)
	return g.member(ctx, conn, g.name, owns)
}

func (g *group) awaitSettled() error {
	for began := time.Now(); g.settled.Load() < int64(g.size); time.Sleep(10 * time.Millisecond) {
		if time.Since(began) > settleWithin || g.failed.Load() > 0 {
			return fmt.Errorf("only %d of %d members got their partitions, and %d failed", g.settled.Load(), g.size, g.failed.Load())
		}
	}
	return nil
}

func consumerByName(ctx context.Context, conn *beside.Conn, group string, owns func(int)) error {
	return consume(ctx, conn, &protocol.ConsumerGroupHeartbeatRequest{GroupId: group, SubscribedTopicNames: []string{groupTopic}}, owns)
}

func consumerByPattern(ctx context.Context, conn *beside.Conn, group string, owns func(int)) error {
	return consume(ctx, conn, &protocol.ConsumerGroupHeartbeatRequest{GroupId: group, SubscribedTopicRegex: new("topic-.*")}, owns)
}

// consume is a member of the consumer protocol. Like Java's, it sends only what has changed, and
// acknowledges an assignment at once.
func consume(ctx context.Context, conn *beside.Conn, req *protocol.ConsumerGroupHeartbeatRequest, owns func(int)) error {
	type owned = protocol.ConsumerGroupHeartbeatRequestTopicPartitions
	req.MemberId, req.RebalanceTimeoutMs = rand.Text(), 300_000
	req.TopicPartitions = []owned{}
	for {
		resp, err := beside.Ask[*protocol.ConsumerGroupHeartbeatResponse](conn, 1, req, patience)
		if err != nil {
			return err
		}
		if err := errorOf("ConsumerGroupHeartbeat", resp.ErrorCode); err != nil || req.MemberEpoch < 0 {
			return err
		}
		req = &protocol.ConsumerGroupHeartbeatRequest{
			GroupId: req.GroupId, MemberId: req.MemberId, MemberEpoch: resp.MemberEpoch, RebalanceTimeoutMs: -1,
		}
		if resp.Assignment == nil {
			if !pause(ctx, heartbeatInterval) {
				req.MemberEpoch = -1
			}
			continue
		}
		partitions := 0
		req.TopicPartitions = []owned{}
		for _, t := range resp.Assignment.TopicPartitions {
			req.TopicPartitions = append(req.TopicPartitions, owned(t))
			partitions += len(t.Partitions)
		}
		owns(partitions)
	}
}

// classicMember is a member of the classic protocol with an eager assignor.
func classicMember(ctx context.Context, conn *beside.Conn, group string, owns func(int)) error {
	subscription := (&kmsg.ConsumerMemberMetadata{Topics: []string{groupTopic}}).AppendTo(nil)
	join := &protocol.JoinGroupRequest{
		GroupId: group, SessionTimeoutMs: 45_000, RebalanceTimeoutMs: 60_000, ProtocolType: "consumer",
		Protocols: []protocol.JoinGroupRequestProtocol{{Name: "roundrobin", Metadata: subscription}},
	}
	for ctx.Err() == nil {
		err := classicGeneration(ctx, conn, join, owns)
		owns(0)
		if err != nil && !errors.Is(err, kerr.RebalanceInProgress) && !errors.Is(err, kerr.MemberIdRequired) {
			return err
		}
	}
	leave := &protocol.LeaveGroupRequest{GroupId: group, Members: []protocol.LeaveGroupRequestMemberIdentity{{MemberId: join.MemberId}}}
	_, err := beside.Ask[*protocol.LeaveGroupResponse](conn, 5, leave, patience)
	return err
}

// classicGeneration joins, gets an assignment, and heartbeats until an error or the end of ctx.
func classicGeneration(ctx context.Context, conn *beside.Conn, join *protocol.JoinGroupRequest, owns func(int)) error {
	joined, err := beside.Ask[*protocol.JoinGroupResponse](conn, 9, join, settleWithin)
	if err != nil {
		return err
	}
	join.MemberId = joined.MemberId
	if err := errorOf("JoinGroup", joined.ErrorCode); err != nil {
		return err
	}
	synced, err := beside.Ask[*protocol.SyncGroupResponse](conn, 5, &protocol.SyncGroupRequest{
		GroupId: join.GroupId, GenerationId: joined.GenerationId, MemberId: join.MemberId,
		ProtocolType: joined.ProtocolType, ProtocolName: joined.ProtocolName, Assignments: roundRobin(joined.Members),
	}, patience)
	if err != nil {
		return err
	}
	if err := errorOf("SyncGroup", synced.ErrorCode); err != nil {
		return err
	}
	var assignment kmsg.ConsumerMemberAssignment
	if err := assignment.ReadFrom(synced.Assignment); err != nil {
		return err
	}
	owns(len(assignment.Topics[0].Partitions))
	heartbeat := &protocol.HeartbeatRequest{GroupId: join.GroupId, GenerationId: joined.GenerationId, MemberId: join.MemberId}
	for pause(ctx, heartbeatInterval) {
		resp, err := beside.Ask[*protocol.HeartbeatResponse](conn, 4, heartbeat, patience)
		if err != nil {
			return err
		}
		if err := errorOf("Heartbeat", resp.ErrorCode); err != nil {
			return err
		}
	}
	return nil
}

// roundRobin is the leader's assignor. The other members get no list of members.
func roundRobin(members []protocol.JoinGroupResponseMember) []protocol.SyncGroupRequestAssignment {
	assignments := slices.Grow([]protocol.SyncGroupRequestAssignment{}, len(members))
	for i, m := range members {
		topic := kmsg.ConsumerMemberAssignmentTopic{Topic: groupTopic}
		for p := i; p < groupPartitions; p += len(members) {
			topic.Partitions = append(topic.Partitions, int32(p))
		}
		assignment := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{topic}}
		assignments = append(assignments, protocol.SyncGroupRequestAssignment{MemberId: m.MemberId, Assignment: assignment.AppendTo(nil)})
	}
	return assignments
}
