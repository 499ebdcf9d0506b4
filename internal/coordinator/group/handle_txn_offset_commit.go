package group

import (
	"errors"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/rpc"
)

// TxnOffsetCommit handles API key 28, versions 0–6. v2 adds the leader epoch, v3 the member and
// its generation (KIP-447), and v4 the error TRANSACTION_ABORTABLE. From v5 the broker adds the
// group's partition to the transaction (KIP-890). v6 adds topic ids, and the errors
// GROUP_ID_NOT_FOUND and STALE_MEMBER_EPOCH.
//
// Path: look up the topics → verify with the transaction coordinator → shard.commit → the
// records are committed → respond. The offsets stay pending until CompleteTransaction.
//
// A partition that does not exist fails with UNKNOWN_TOPIC_OR_PARTITION or UNKNOWN_TOPIC_ID. Errors
// for the other partitions, in order: INVALID_GROUP_ID, NOT_COORDINATOR,
// COORDINATOR_LOAD_IN_PROGRESS, the errors of the verification, and the errors of OffsetCommit.
func (s *Service) TxnOffsetCommit(
	ctx *rpc.Context, req *protocol.TxnOffsetCommitRequest, respond func(*protocol.TxnOffsetCommitResponse),
) {
	version := ctx.APIVersion
	r := &commitRequest{
		requester: ctx, groupID: req.GroupId, memberID: req.MemberId, instanceID: req.GroupInstanceId,
		generation: req.GenerationIdOrMemberEpoch, retentionMs: -1,
	}
	buildResponse := s.resolveTopics(r, toOffsetCommitTopics(req.Topics), version >= 6)
	done := func(err error) { respond(txnCommitResponse(buildResponse(txnCommitError(err, version)))) }
	if len(r.topics) == 0 || r.groupID == "" {
		// Only partitions that exist get this error. If there are none, it just ends the request.
		done(kerr.InvalidGroupId)
		return
	}
	s.do("verify TxnOffsetCommit", r.groupID, func(sh *shard) {
		s.host.VerifyOffsetCommit(sh.rt.Partition(), req, version, ctx, func(w coordinator.TxnWriter, err error) {
			if err != nil {
				done(err)
				return
			}
			r.txn = &w
			s.runtime.Do(sh.rt.Partition(), "TxnOffsetCommit", func(sh *shard) { sh.commit(r, done) }, done)
		})
	}, done)
}

// txnCommitError maps an error to one that the client's version can handle.
func txnCommitError(err error, version int16) error {
	switch {
	case errors.Is(err, kerr.NetworkException), errors.Is(err, kerr.CoordinatorLoadInProgress):
		if version < 2 {
			return kerr.CoordinatorNotAvailable
		}
		return kerr.CoordinatorLoadInProgress
	case errors.Is(err, kerr.UnknownTopicOrPartition), errors.Is(err, kerr.NotLeaderOrFollower), errors.Is(err, kerr.KafkaStorageError):
		return coordinator.AppendError(err)
	case version < 6 && (errors.Is(err, kerr.GroupIdNotFound) || errors.Is(err, kerr.StaleMemberEpoch)):
		return kerr.IllegalGeneration
	}
	return err
}

func toOffsetCommitTopics(topics []protocol.TxnOffsetCommitRequestTopic) []protocol.OffsetCommitRequestTopic {
	converted := make([]protocol.OffsetCommitRequestTopic, len(topics))
	for i, t := range topics {
		converted[i].Name, converted[i].TopicId = t.Name, t.TopicId
		for _, p := range t.Partitions {
			converted[i].Partitions = append(converted[i].Partitions, protocol.OffsetCommitRequestPartition(p))
		}
	}
	return converted
}

func txnCommitResponse(converted *protocol.OffsetCommitResponse) *protocol.TxnOffsetCommitResponse {
	resp := protocol.NewTxnOffsetCommitResponse()
	for _, t := range converted.Topics {
		topic := protocol.TxnOffsetCommitResponseTopic{Name: t.Name, TopicId: t.TopicId}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, protocol.TxnOffsetCommitResponsePartition(p))
		}
		resp.Topics = append(resp.Topics, topic)
	}
	return resp
}

// CompleteTransaction writes a marker to a partition of __consumer_offsets, which commits or drops
// the producer's pending offsets. done is called when the marker is committed.
func (s *Service) CompleteTransaction(partition int32, w coordinator.TxnWriter, marker record.EndTxn, done func(error)) {
	s.runtime.Do(partition, "transaction marker", func(sh *shard) { sh.rt.WriteMarker(w, marker, done) }, done)
}
