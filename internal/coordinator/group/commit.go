package group

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/limits/budget"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
)

// commitRequest is an OffsetCommit or TxnOffsetCommit, reduced to the partitions that exist.
type commitRequest struct {
	requester         budget.Requester
	groupID, memberID string
	instanceID        *string
	generation        int32 // the generation or member epoch; -1 if the client is not a member
	retentionMs       int64 // -1 means offsets.retention.minutes
	version           int16 // of OffsetCommit; not set for TxnOffsetCommit
	topics            []commitTopic
	txn               *coordinator.TxnWriter // set only for TxnOffsetCommit
}

func (r *commitRequest) partitions(yield func(Topic, int32) bool) {
	for _, t := range r.topics {
		for _, p := range t.partitions {
			if !yield(Topic{Name: t.name, ID: t.id}, p.PartitionIndex) {
				return
			}
		}
	}
}

type commitTopic struct {
	name       string
	id         uuid.UUID
	partitions []protocol.OffsetCommitRequestPartition
	errors     []int16 // the error code of each partition; set by commit
}

// commit writes the offsets. It calls done when their records are committed, or with an error that
// applies to all partitions.
func (s *shard) commit(r *commitRequest, done func(error)) {
	if err := s.validateCommit(r); err != nil {
		done(err)
		return
	}
	if err := s.admitCommit(r); err != nil {
		done(err)
		return
	}
	now := s.nowMs()
	expireTimeMs := int64(-1)
	if r.retentionMs != -1 {
		expireTimeMs = duration.AddMillis(now, r.retentionMs)
	}
	var records []coordinator.Record
	for i := range r.topics {
		t := &r.topics[i]
		t.errors = make([]int16, len(t.partitions))
		records = slices.Grow(records, len(t.partitions))
		for j, p := range t.partitions {
			metadata := coordinator.StringOrEmpty(p.CommittedMetadata)
			if javaLength(metadata) > s.cfg.OffsetMetadataMaxBytes {
				t.errors[j] = kerr.OffsetMetadataTooLarge.Code
				continue
			}
			records = append(records, offsetRecord(r.groupID, t.name, p.PartitionIndex, offset{
				offset: p.CommittedOffset, leaderEpoch: p.CommittedLeaderEpoch, metadata: metadata,
				commitTimeMs: now, expireTimeMs: expireTimeMs, topicID: t.id,
			}))
		}
	}
	written := func(err error) { done(commitError(err)) }
	if r.txn != nil {
		s.rt.WriteInTransaction(*r.txn, records, written)
		return
	}
	s.rt.Write(records, written)
}

// commitError tells a client if its commit does not fit into one batch of __consumer_offsets.
func commitError(err error) error {
	if errors.Is(err, kerr.MessageTooLarge) || errors.Is(err, kerr.RecordListTooLarge) {
		return fmt.Errorf("%w: %s", kerr.InvalidCommitOffsetSize, err.Error())
	}
	return err
}

// validateCommit checks the sender's membership and generation. In a classic group, a member's
// commit also counts as a heartbeat.
func (s *shard) validateCommit(r *commitRequest) error {
	namesNoMember := r.generation < 0 && r.memberID == "" && r.instanceID == nil
	if g := s.groups[r.groupID]; r.txn != nil && namesNoMember && g != nil && g.groupType() != shareType {
		// A producer from before KIP-447 sends no member information, so there is nothing to check
		// here. Only its transactional id fences it.
		return nil
	}
	switch g := s.groups[r.groupID].(type) {
	case nil:
		switch {
		case r.generation < 0:
			s.rt.Logger().Debug("Creating a group for a commit without a generation", "group", r.groupID)
			return nil
		case r.version >= 9 || r.txn != nil:
			return kerr.GroupIdNotFound
		default:
			return kerr.IllegalGeneration
		}
	case *serverAssignedGroup:
		return g.ValidateCommit(membership.Commit{
			MemberID: r.memberID, Epoch: r.generation, KnowsEpoch: r.version >= 9 || r.txn != nil, Partitions: r.partitions,
		})
	case *classicGroup:
		if err := g.validateCommit(r.memberID, r.instanceID, r.generation, r.txn != nil); err != nil || r.txn != nil {
			return err
		}
		if m, ok := g.byID[r.memberID]; ok && (g.state == stable || g.state == preparingRebalance) {
			s.resetSessionTimer(m)
		}
		return nil
	default:
		panic("group of unknown kind")
	}
}

func (g *classicGroup) validateCommit(memberID string, instanceID *string, generation int32, transactional bool) error {
	if generation < 0 && g.state == empty {
		return nil // an admin client, or a consumer with a manual assignment
	}
	if generation >= 0 || memberID != "" || instanceID != nil {
		if err := g.validateMember(memberID, instanceID, "offset-commit"); err != nil {
			return err
		}
		if generation != g.generation {
			return kerr.IllegalGeneration
		}
	} else if g.state != empty {
		return kerr.UnknownMemberId
	}
	if g.state == completingRebalance && !transactional {
		// The member has the new generation but has not received its new assignment. Its offsets
		// therefore belong to the old assignment, and are rejected.
		return kerr.RebalanceInProgress
	}
	return nil
}

// fetchRequest is the part of an OffsetFetch that concerns one group.
type fetchRequest struct {
	groupID       string
	memberID      *string
	epoch         int32 // -1 if the client is not a member
	requireStable bool  // fail offsets that an open transaction may change (KIP-447)
	allTopics     bool
	topics        []fetchTopic
}

type fetchTopic struct {
	name       string
	id         uuid.UUID // the zero id matches any topic id
	partitions []int32
}

// fetchedTopic is the result for one topic, with the partitions in request order.
type fetchedTopic struct {
	name       string
	id         uuid.UUID
	partitions []fetchedPartition
}

type fetchedPartition struct {
	partition, leaderEpoch int32
	offset                 int64
	metadata               string
	err                    int16
}

// withoutOffset is the result for a partition that has an error or no committed offset.
func withoutOffset(partition int32, err int16) fetchedPartition {
	return fetchedPartition{partition: partition, leaderEpoch: -1, offset: -1, err: err}
}

// fetch reads a group's offsets from memory. The result may include writes whose records are not
// committed in __consumer_offsets yet, so the caller waits for that before it responds.
func (s *shard) fetch(r *fetchRequest) ([]fetchedTopic, error) {
	group, exists := s.groups[r.groupID]
	if g, ok := group.(*serverAssignedGroup); ok {
		if err := g.ValidateFetch(r.memberID, r.epoch); err != nil {
			return nil, err
		}
	}
	var committed *topicOffsets
	if exists {
		committed = s.offsets.committed[r.groupID]
	}
	topics := r.topics
	if r.allTopics {
		topics = nil
		for tp := range committed.all() {
			if len(topics) == 0 || topics[len(topics)-1].name != tp.topic {
				topics = append(topics, fetchTopic{name: tp.topic, partitions: make([]int32, 0, len(committed.of(tp.topic).entries))})
			}
			t := &topics[len(topics)-1]
			t.partitions = append(t.partitions, tp.partition)
		}
	}
	mayBeUnstable := r.requireStable && len(s.offsets.openProducers[r.groupID]) > 0
	results := make([]fetchedTopic, 0, len(topics))
	for _, t := range topics {
		topicResult := fetchedTopic{t.name, t.id, make([]fetchedPartition, 0, len(t.partitions))}
		ofTopic := committed.of(t.name)
		for _, p := range t.partitions {
			f := withoutOffset(p, kerr.None)
			if mayBeUnstable && s.offsets.hasPending(r.groupID, t.name, p) {
				f.err = kerr.UnstableOffsetCommit.Code
			} else if o, ok := ofTopic.get(p); ok && o.matchesTopic(t.id) {
				f = fetchedPartition{partition: p, leaderEpoch: o.leaderEpoch, offset: o.offset, metadata: o.metadata}
			}
			topicResult.partitions = append(topicResult.partitions, f)
		}
		results = append(results, topicResult)
	}
	return results, nil
}

// deleteOffsets handles OffsetDelete for partitions that exist. done receives a result for each
// partition.
func (s *shard) deleteOffsets(
	groupID string, topics []protocol.OffsetDeleteRequestTopic, done func([]protocol.OffsetDeleteResponseTopic, error),
) {
	group, ok := s.groups[groupID]
	if !ok || group.groupType() == shareType {
		done(nil, kerr.GroupIdNotFound)
		return
	}
	if g, ok := group.(*classicGroup); ok && !g.isEmpty() && !g.usesConsumerProtocol() {
		done(nil, kerr.NonEmptyGroup) // the members are not consumers, so any offset may be in use
		return
	}
	var records []coordinator.Record
	results := make([]protocol.OffsetDeleteResponseTopic, 0, len(topics))
	for _, t := range topics {
		topicResult := protocol.NewOffsetDeleteResponseTopic()
		topicResult.Name = t.Name
		inUse := group.subscribedTo(t.Name)
		for _, p := range t.Partitions {
			partitionResult := protocol.NewOffsetDeleteResponsePartition()
			partitionResult.PartitionIndex = p.PartitionIndex
			_, committed := s.offsets.committed[groupID].get(t.Name, p.PartitionIndex)
			switch {
			case inUse:
				partitionResult.ErrorCode = kerr.GroupSubscribedToTopic.Code
			case committed || s.offsets.hasPending(groupID, t.Name, p.PartitionIndex):
				records = append(records, offsetTombstone(groupID, t.Name, p.PartitionIndex))
			}
			topicResult.Partitions = append(topicResult.Partitions, partitionResult)
		}
		results = append(results, topicResult)
	}
	s.rt.WriteEach(records, func(err error) { done(results, err) })
}

// deleteOffsetsOfTopics removes all groups' offsets for deleted topics. It keeps offsets that
// belong to a newer topic with the same name.
func (s *shard) deleteOffsetsOfTopics(topics []Topic) {
	deleted := make(map[string]uuid.UUID, len(topics))
	for _, t := range topics {
		deleted[t.Name] = t.ID
	}
	var records []coordinator.Record
	for _, group := range s.offsets.groupsOf(deleted) {
		for _, tp := range s.offsets.partitionsOf(group) {
			if id, ok := deleted[tp.topic]; ok && !s.offsets.belongsToOtherTopic(group, tp, id) {
				records = append(records, offsetTombstone(group, tp.topic, tp.partition))
			}
		}
	}
	if len(records) == 0 {
		return
	}
	s.rt.Logger().Info("Deleting the committed offsets of deleted topics", "offsets", len(records))
	s.rt.WriteEach(records, func(err error) {
		if err != nil {
			s.rt.Logger().Warn("Cannot delete the committed offsets of deleted topics; they will expire instead", "error", err)
		}
	})
}
