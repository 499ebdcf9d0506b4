package coordinator_test

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

// This file has the commands of a trace that concern groups.

// nameOf returns the client that has a member id.
func (w *trace) nameOf(memberID string) string {
	for name, c := range w.clients {
		if c.memberID == memberID {
			return name
		}
	}
	return memberID
}

// join hides the first round, in which a new member only gets its id.
func (w *trace) join(c *traceClient) {
	req := protocol.NewJoinGroupRequest()
	req.GroupId, req.MemberId = traceGroup, c.memberID
	req.SessionTimeoutMs, req.RebalanceTimeoutMs = 45_000, 300_000
	req.ProtocolType, req.Protocols = "example", []protocol.JoinGroupRequestProtocol{{Name: "range", Metadata: []byte(traceTopic)}}
	send(w, c.name, 9, req, func(resp *protocol.JoinGroupResponse) {
		if resp.ErrorCode == kerr.MemberIdRequired.Code {
			c.memberID = resp.MemberId
			w.join(c)
			return
		}
		if w.refused(c.name, "JoinGroup", resp.ErrorCode) {
			return
		}
		c.epoch = resp.GenerationId
		var members []string
		for _, m := range resp.Members {
			members = append(members, w.nameOf(m.MemberId))
		}
		slices.Sort(members)
		w.printf("%s <- JoinGroup generation=%d leader=%s members=%v", c.name, c.epoch, w.nameOf(resp.Leader), members)
	})
}

// sync takes the leader's assignment as words such as a=0,1.
func (w *trace) sync(c *traceClient, assignment []string) {
	req := &protocol.SyncGroupRequest{GroupId: traceGroup, MemberId: c.memberID, GenerationId: c.epoch}
	for _, word := range assignment {
		name, partitions, _ := strings.Cut(word, "=")
		req.Assignments = append(req.Assignments, protocol.SyncGroupRequestAssignment{MemberId: w.clients[name].memberID, Assignment: []byte(partitions)})
	}
	send(w, c.name, 4, req, func(resp *protocol.SyncGroupResponse) {
		if !w.refused(c.name, "SyncGroup", resp.ErrorCode) {
			w.printf("%s <- SyncGroup partitions=%v", c.name, w.numbers(string(resp.Assignment)))
		}
	})
}

func (w *trace) heartbeat(c *traceClient) {
	req := &protocol.HeartbeatRequest{GroupId: traceGroup, MemberId: c.memberID, GenerationId: c.epoch}
	send(w, c.name, 4, req, func(resp *protocol.HeartbeatResponse) {
		w.printf("%s <- Heartbeat %s", c.name, kerr.Name(resp.ErrorCode))
	})
}

func (w *trace) consumerHeartbeat(c *traceClient, args []string) {
	c.memberID = c.name
	req := protocol.NewConsumerGroupHeartbeatRequest()
	req.GroupId, req.MemberId = traceGroup, c.memberID
	req.MemberEpoch = c.epoch
	if c.epoch == 0 {
		req.RebalanceTimeoutMs, req.SubscribedTopicNames = 300_000, []string{traceTopic}
		req.TopicPartitions = []protocol.ConsumerGroupHeartbeatRequestTopicPartitions{}
	} else if owned, ok := option(args, "owns"); ok {
		req.TopicPartitions = []protocol.ConsumerGroupHeartbeatRequestTopicPartitions{
			{TopicId: w.NewestImage().Topics.ByName(traceTopic).ID, Partitions: w.numbers(owned)},
		}
	}
	send(w, c.name, 1, req, func(resp *protocol.ConsumerGroupHeartbeatResponse) {
		if w.refused(c.name, "ConsumerGroupHeartbeat", resp.ErrorCode) {
			return
		}
		c.epoch = resp.MemberEpoch
		assignment := ""
		if resp.Assignment != nil {
			var partitions []int32
			for _, t := range resp.Assignment.TopicPartitions {
				partitions = append(partitions, t.Partitions...)
			}
			assignment = fmt.Sprint(" partitions=", partitions)
		}
		w.printf("%s <- ConsumerGroupHeartbeat epoch=%d%s", c.name, c.epoch, assignment)
	})
}

func (w *trace) commitOffset(c *traceClient, partition, offset int32, args []string) {
	req := protocol.NewOffsetCommitRequest()
	req.GroupId, req.MemberId = traceGroup, c.memberID
	req.GenerationIdOrMemberEpoch = c.epoch
	if text, ok := option(args, "generation"); ok {
		req.GenerationIdOrMemberEpoch = w.number(text)
	}
	req.Topics = []protocol.OffsetCommitRequestTopic{
		{Name: traceTopic, Partitions: []protocol.OffsetCommitRequestPartition{{PartitionIndex: partition, CommittedOffset: int64(offset)}}},
	}
	send(w, c.name, 9, req, func(resp *protocol.OffsetCommitResponse) {
		w.printf("%s <- OffsetCommit %s", c.name, kerr.Name(resp.Topics[0].Partitions[0].ErrorCode))
	})
}

func (w *trace) fetchOffsets() {
	req := protocol.NewOffsetFetchRequest()
	req.GroupId, req.RequireStable = traceGroup, true
	req.Topics = []protocol.OffsetFetchRequestTopic{{Name: traceTopic, PartitionIndexes: []int32{0, 1}}}
	send(w, "reader", 7, req, func(resp *protocol.OffsetFetchResponse) {
		for _, p := range resp.Topics[0].Partitions {
			switch {
			case p.ErrorCode != 0:
				w.printf("%s-%d: %s", traceTopic, p.PartitionIndex, kerr.Name(p.ErrorCode))
			case p.CommittedOffset >= 0:
				w.printf("%s-%d: committed offset %d", traceTopic, p.PartitionIndex, p.CommittedOffset)
			}
		}
	})
}
