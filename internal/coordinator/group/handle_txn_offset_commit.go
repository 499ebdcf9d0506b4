package group

import (
	"errors"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/rpc"
)

// TxnOffsetCommit (28), versions 0-6: v2 leader epoch, v3 member and generation (KIP-447), v4
// TRANSACTION_ABORTABLE, v5 adds the partition to the transaction (KIP-890), v6 topic ids,
// GROUP_ID_NOT_FOUND and STALE_MEMBER_EPOCH.
//
// Path: topics → transaction coordinator → shard.commit → the records are committed → respond. The
// offsets are pending until CompleteTransaction.
// Errors in order: by partition UNKNOWN_TOPIC_OR_PARTITION or UNKNOWN_TOPIC_ID; INVALID_GROUP_ID,
// NOT_COORDINATOR, COORDINATOR_LOAD_IN_PROGRESS, those of the verification, those of OffsetCommit.
func (s *Service) TxnOffsetCommit(
	ctx *rpc.Context, req *protocol.TxnOffsetCommitRequest, respond func(*protocol.TxnOffsetCommitResponse),
) {
	version := ctx.APIVersion
	r := &commitRequest{
		requester: ctx, groupID: req.GroupId, memberID: req.MemberId, instanceID: req.GroupInstanceId,
		generation: req.GenerationIdOrMemberEpoch, retentionMs: -1,
	}
	finish := s.resolveTopics(r, toOffsetCommitTopics(req.Topics), version >= 6)
	done := func(err error) { respond(txnCommitResponse(finish(txnCommitError(err, version)))) }
	if len(r.topics) == 0 || r.groupID == "" {
		done(kerr.InvalidGroupId) // reported only for partitions that exist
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
