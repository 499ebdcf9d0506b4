package share

import (
	"errors"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
)

// An operation is retried while its coordinator moves or loads, with a delay that doubles.
const (
	minRetryDelay = 20 * time.Millisecond
	maxRetryDelay = 500 * time.Millisecond
	retryTimeout  = 15 * time.Second
)

// untouchedTag is the number of a private tagged field of ReadShareGroupState, which Kafka skips. In a request
// it asks for State.Untouched. In the response it says that this holds for every partition.
const untouchedTag = 20324

func untouchedTags() []wire.Tag { return []wire.Tag{{Number: untouchedTag}} }

func hasUntouchedTag(tags []wire.Tag) bool {
	return wire.HasTag(tags, untouchedTag)
}

// RunStateOp implements Store. It creates __share_group_state on first use.
// Errors: COORDINATOR_NOT_AVAILABLE after retryTimeout, and those of the operation.
func (s *Service) RunStateOp(op Op, key Key, in State, done func(State, error)) {
	deadline, delay := s.env.Monotonic()+retryTimeout, minRetryDelay
	var attempt func()
	attempt = func() {
		s.route(op, key, in, func(out State, err error) {
			// The coordinator's metadata may be behind this broker's.
			behind := errors.Is(err, kerr.UnknownTopicOrPartition) && s.cluster.HasPartition(key.Topic, key.Partition)
			switch {
			case !behind && !coordinator.Unavailable(err):
				done(out, err)
			case s.closed.Load() || s.env.Monotonic() >= deadline:
				done(State{}, kerr.CoordinatorNotAvailable)
			default:
				wait := delay
				delay = min(2*delay, maxRetryDelay)
				s.env.AfterFunc(wait, attempt)
			}
		})
	}
	attempt()
}

func (s *Service) route(op Op, key Key, in State, done func(State, error)) {
	switch leader, exists := s.cluster.Leader(StateTopic, s.partitionOf(key)); {
	case !exists:
		s.cluster.CreateInternalTopic(StateTopic)
		done(State{}, kerr.CoordinatorNotAvailable)
	case leader == s.cfg.NodeID:
		s.serve(op, key, in, done)
	default:
		req, version := newRequest(op, key, in)
		s.cluster.Send(leader, req, version, func(resp protocol.Response, _ error) {
			out, code := readResponse(resp)
			done(out, kerr.FromCode(code))
		})
	}
}

func newRequest(op Op, key Key, in State) (req protocol.Request, version int16) {
	switch op {
	case Initialize:
		p := []protocol.InitializeShareGroupStateRequestPartitionData{{Partition: key.Partition, StateEpoch: in.StateEpoch, StartOffset: in.StartOffset}}
		t := []protocol.InitializeShareGroupStateRequestInitializeStateData{{TopicId: key.Topic, Partitions: p}}
		return &protocol.InitializeShareGroupStateRequest{GroupId: key.Group, Topics: t}, 0
	case Read:
		p := []protocol.ReadShareGroupStateRequestPartitionData{{Partition: key.Partition, LeaderEpoch: in.LeaderEpoch}}
		t := []protocol.ReadShareGroupStateRequestReadStateData{{TopicId: key.Topic, Partitions: p}}
		return &protocol.ReadShareGroupStateRequest{GroupId: key.Group, Topics: t, UnknownTags: untouchedTags()}, 0
	case Write:
		p := []protocol.WriteShareGroupStateRequestPartitionData{{
			Partition: key.Partition, StateEpoch: in.StateEpoch, LeaderEpoch: in.LeaderEpoch, StartOffset: in.StartOffset,
			DeliveryCompleteCount: in.Completed, StateBatches: toWire[protocol.WriteShareGroupStateRequestStateBatch](in.Batches),
		}}
		t := []protocol.WriteShareGroupStateRequestWriteStateData{{TopicId: key.Topic, Partitions: p}}
		return &protocol.WriteShareGroupStateRequest{GroupId: key.Group, Topics: t}, 1
	case Delete:
		p := []protocol.DeleteShareGroupStateRequestPartitionData{{Partition: key.Partition}}
		t := []protocol.DeleteShareGroupStateRequestDeleteStateData{{TopicId: key.Topic, Partitions: p}}
		return &protocol.DeleteShareGroupStateRequest{GroupId: key.Group, Topics: t}, 0
	default:
		return summaryRequest(key, wire.Tag{Number: waitingTag}), summaryVersion
	}
}

const summaryVersion = 1

func summaryRequest(key Key, tag wire.Tag) *protocol.ReadShareGroupStateSummaryRequest {
	p := []protocol.ReadShareGroupStateSummaryRequestPartitionData{{Partition: key.Partition}}
	t := []protocol.ReadShareGroupStateSummaryRequestReadStateSummaryData{{TopicId: key.Topic, Partitions: p}}
	return &protocol.ReadShareGroupStateSummaryRequest{GroupId: key.Group, Topics: t, UnknownTags: []wire.Tag{tag}}
}

// readResponse reads the one result of a response; without one the coordinator counts as unavailable.
func readResponse(resp protocol.Response) (out State, errorCode int16) {
	switch r := resp.(type) {
	case *protocol.InitializeShareGroupStateResponse:
		if len(r.Results) == 1 && len(r.Results[0].Partitions) == 1 {
			return out, r.Results[0].Partitions[0].ErrorCode
		}
	case *protocol.ReadShareGroupStateResponse:
		if len(r.Results) == 1 && len(r.Results[0].Partitions) == 1 {
			p := r.Results[0].Partitions[0]
			return State{
				StateEpoch: p.StateEpoch, StartOffset: p.StartOffset, Batches: fromWire(p.StateBatches), Untouched: hasUntouchedTag(r.UnknownTags),
			}, p.ErrorCode
		}
	case *protocol.WriteShareGroupStateResponse:
		if len(r.Results) == 1 && len(r.Results[0].Partitions) == 1 {
			return out, r.Results[0].Partitions[0].ErrorCode
		}
	case *protocol.DeleteShareGroupStateResponse:
		if len(r.Results) == 1 && len(r.Results[0].Partitions) == 1 {
			return out, r.Results[0].Partitions[0].ErrorCode
		}
	case *protocol.ReadShareGroupStateSummaryResponse:
		if len(r.Results) == 1 && len(r.Results[0].Partitions) == 1 {
			p := r.Results[0].Partitions[0]
			return State{p.StateEpoch, p.LeaderEpoch, p.StartOffset, p.DeliveryCompleteCount, nil, false, waitingIn(r.UnknownTags)}, p.ErrorCode
		}
	}
	return out, kerr.CoordinatorNotAvailable.Code
}
