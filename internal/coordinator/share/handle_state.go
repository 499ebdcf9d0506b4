package share

import (
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
	"github.com/ottla-io/ottla/internal/rpc"
)

// The five APIs here are sent by brokers. Their errors, by partition and in order: NOT_COORDINATOR,
// COORDINATOR_LOAD_IN_PROGRESS, INVALID_REQUEST (also for state that is not initialized),
// FENCED_LEADER_EPOCH, FENCED_STATE_EPOCH, UNKNOWN_TOPIC_OR_PARTITION.

// ofGroup is no topics for a request without a group id, to which Kafka gives an empty response.
func ofGroup[T any](groupID string, topics []T) []T {
	if groupID == "" {
		return nil
	}
	return topics
}

func completedOrUnknown(s State, err error) int32 {
	if err != nil {
		return -1
	}
	return s.Completed
}

// InitializeShareGroupState (83), version 0, creates or resets state.
func (s *Service) InitializeShareGroupState(_ *rpc.Context, req *protocol.InitializeShareGroupStateRequest, respond func(*protocol.InitializeShareGroupStateResponse)) {
	type (
		topic  = protocol.InitializeShareGroupStateResponseInitializeStateResult
		result = protocol.InitializeShareGroupStateResponsePartitionResult
	)
	coordinator.Each(ofGroup(req.GroupId, req.Topics), func(t protocol.InitializeShareGroupStateRequestInitializeStateData, done func(topic)) {
		coordinator.Each(t.Partitions, func(p protocol.InitializeShareGroupStateRequestPartitionData, done func(result)) {
			in := State{StateEpoch: p.StateEpoch, StartOffset: p.StartOffset}
			s.serve(Initialize, Key{req.GroupId, t.TopicId, p.Partition}, in, func(_ State, err error) {
				r := result{Partition: p.Partition}
				r.ErrorCode, r.ErrorMessage = coordinator.ErrorFields(err)
				done(r)
			})
		}, func(r []result) { done(topic{TopicId: t.TopicId, Partitions: r}) })
	}, func(t []topic) { respond(&protocol.InitializeShareGroupStateResponse{Results: t}) })
}

// ReadShareGroupState (84), version 0, gives a new partition leader the state.
func (s *Service) ReadShareGroupState(_ *rpc.Context, req *protocol.ReadShareGroupStateRequest, respond func(*protocol.ReadShareGroupStateResponse)) {
	type (
		topic  = protocol.ReadShareGroupStateResponseReadStateResult
		result = protocol.ReadShareGroupStateResponsePartitionResult
	)
	asksUntouched := hasUntouchedTag(req.UnknownTags)
	var anyTouched atomic.Bool
	coordinator.Each(ofGroup(req.GroupId, req.Topics), func(t protocol.ReadShareGroupStateRequestReadStateData, done func(topic)) {
		coordinator.Each(t.Partitions, func(p protocol.ReadShareGroupStateRequestPartitionData, done func(result)) {
			in := State{LeaderEpoch: p.LeaderEpoch}
			s.serve(Read, Key{req.GroupId, t.TopicId, p.Partition}, in, func(out State, err error) {
				if !out.Untouched {
					anyTouched.Store(true)
				}
				r := result{
					Partition: p.Partition, StateEpoch: out.StateEpoch, StartOffset: out.StartOffset,
					StateBatches: toWire[protocol.ReadShareGroupStateResponseStateBatch](out.Batches),
				}
				r.ErrorCode, r.ErrorMessage = coordinator.ErrorFields(err)
				done(r)
			})
		}, func(r []result) { done(topic{TopicId: t.TopicId, Partitions: r}) })
	}, func(t []topic) {
		resp := &protocol.ReadShareGroupStateResponse{Results: t}
		if asksUntouched && !anyTouched.Load() {
			resp.UnknownTags = untouchedTags()
		}
		respond(resp)
	})
}

// WriteShareGroupState (85), versions 0-1: v1 counts completed records, for the lag (KIP-1226).
func (s *Service) WriteShareGroupState(_ *rpc.Context, req *protocol.WriteShareGroupStateRequest, respond func(*protocol.WriteShareGroupStateResponse)) {
	type (
		topic  = protocol.WriteShareGroupStateResponseWriteStateResult
		result = protocol.WriteShareGroupStateResponsePartitionResult
	)
	coordinator.Each(ofGroup(req.GroupId, req.Topics), func(t protocol.WriteShareGroupStateRequestWriteStateData, done func(topic)) {
		coordinator.Each(t.Partitions, func(p protocol.WriteShareGroupStateRequestPartitionData, done func(result)) {
			in := State{p.StateEpoch, p.LeaderEpoch, p.StartOffset, p.DeliveryCompleteCount, fromWire(p.StateBatches), false, 0}
			s.serve(Write, Key{req.GroupId, t.TopicId, p.Partition}, in, func(_ State, err error) {
				r := result{Partition: p.Partition}
				r.ErrorCode, r.ErrorMessage = coordinator.ErrorFields(err)
				done(r)
			})
		}, func(r []result) { done(topic{TopicId: t.TopicId, Partitions: r}) })
	}, func(t []topic) { respond(&protocol.WriteShareGroupStateResponse{Results: t}) })
}

// DeleteShareGroupState (86), version 0.
func (s *Service) DeleteShareGroupState(_ *rpc.Context, req *protocol.DeleteShareGroupStateRequest, respond func(*protocol.DeleteShareGroupStateResponse)) {
	type (
		topic  = protocol.DeleteShareGroupStateResponseDeleteStateResult
		result = protocol.DeleteShareGroupStateResponsePartitionResult
	)
	coordinator.Each(ofGroup(req.GroupId, req.Topics), func(t protocol.DeleteShareGroupStateRequestDeleteStateData, done func(topic)) {
		coordinator.Each(t.Partitions, func(p protocol.DeleteShareGroupStateRequestPartitionData, done func(result)) {
			s.serve(Delete, Key{req.GroupId, t.TopicId, p.Partition}, State{}, func(_ State, err error) {
				r := result{Partition: p.Partition}
				r.ErrorCode, r.ErrorMessage = coordinator.ErrorFields(err)
				done(r)
			})
		}, func(r []result) { done(topic{TopicId: t.TopicId, Partitions: r}) })
	}, func(t []topic) { respond(&protocol.DeleteShareGroupStateResponse{Results: t}) })
}

// ReadShareGroupStateSummary (87), versions 0-1: v1 counts completed records.
func (s *Service) ReadShareGroupStateSummary(_ *rpc.Context, req *protocol.ReadShareGroupStateSummaryRequest, respond func(*protocol.ReadShareGroupStateSummaryResponse)) {
	type (
		topic  = protocol.ReadShareGroupStateSummaryResponseReadStateSummaryResult
		result = protocol.ReadShareGroupStateSummaryResponsePartitionResult
	)
	if wire.HasTag(req.UnknownTags, resumeTag) {
		s.serveResume(req, respond)
		return
	}
	asksWaiting := wire.HasTag(req.UnknownTags, waitingTag)
	var waiting atomic.Int64
	coordinator.Each(ofGroup(req.GroupId, req.Topics), func(t protocol.ReadShareGroupStateSummaryRequestReadStateSummaryData, done func(topic)) {
		coordinator.Each(t.Partitions, func(p protocol.ReadShareGroupStateSummaryRequestPartitionData, done func(result)) {
			s.serve(Summarize, Key{req.GroupId, t.TopicId, p.Partition}, State{}, func(out State, err error) {
				waiting.Add(out.WaitingLetters)
				r := result{
					Partition: p.Partition, StateEpoch: out.StateEpoch, LeaderEpoch: out.LeaderEpoch,
					StartOffset: out.StartOffset, DeliveryCompleteCount: completedOrUnknown(out, err),
				}
				r.ErrorCode, r.ErrorMessage = coordinator.ErrorFields(err)
				done(r)
			})
		}, func(r []result) { done(topic{TopicId: t.TopicId, Partitions: r}) })
	}, func(t []topic) {
		resp := &protocol.ReadShareGroupStateSummaryResponse{Results: t}
		if asksWaiting {
			resp.UnknownTags = waitingTags(waiting.Load())
		}
		respond(resp)
	})
}
