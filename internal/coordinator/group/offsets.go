package group

import (
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
)

// offset is one committed offset.
type offset struct {
	offset       int64
	leaderEpoch  int32 // -1 if unknown
	metadata     string
	commitTimeMs int64
	expireTimeMs int64     // set by OffsetCommit v2–4 with a retention time; otherwise -1
	topicID      uuid.UUID // zero before metadata.version 4.4-IV2
	recordOffset int64     // the offset of this commit's record in __consumer_offsets
}

// matchesTopic reports whether the offset belongs to this incarnation of its topic. A recreated
// topic has a new id. The zero id, on either side, matches any id.
func (o offset) matchesTopic(topicID uuid.UUID) bool {
	return o.topicID == uuid.Zero || topicID == uuid.Zero || o.topicID == topicID
}

// offsets holds the offsets of one shard (Kafka's OffsetMetadataManager). An offset that is written
// in a transaction is pending until the transaction's marker commits or aborts it.
type offsets struct {
	committed     groupOffsets
	pending       map[int64]groupOffsets        // by producer id, until the transaction's marker
	openProducers map[string]map[int64]struct{} // by group: the producers with pending offsets

	// These sum up committed, so that neither a topic's deletion nor the budget has to visit it.
	readersByTopic map[string]topicReaders
	committedBytes int
}

// topicReaders are the groups with a committed offset for a topic.
type topicReaders struct {
	topic  string // the one copy of the name that they share
	groups map[*topicOffsets]struct{}
}

func newOffsets() offsets {
	return offsets{
		committed:      make(groupOffsets),
		pending:        make(map[int64]groupOffsets),
		openProducers:  make(map[string]map[int64]struct{}),
		readersByTopic: make(map[string]topicReaders),
	}
}

func (o *offsets) putCommitted(group, topic string, partition int32, v offset) {
	ofGroup := o.committed.open(group)
	o.committedBytes -= ofGroup.bytesWithID()
	added := ofGroup.put(topic, partition, v)
	o.committedBytes += ofGroup.bytesWithID()
	if added == nil {
		return
	}
	readers, ok := o.readersByTopic[topic]
	if !ok {
		readers = topicReaders{topic, map[*topicOffsets]struct{}{}}
		o.readersByTopic[topic] = readers
		o.committedBytes += topicIndexBytes
	}
	readers.groups[ofGroup] = struct{}{}
	added.topic = readers.topic
}

func (o *offsets) removeCommitted(group, topic string, partition int32) {
	ofGroup := o.committed[group]
	if _, ok := ofGroup.get(topic, partition); !ok {
		return
	}
	o.committedBytes -= ofGroup.bytesWithID()
	o.committed.remove(group, topic, partition)
	o.committedBytes += ofGroup.bytesWithID()
	if ofGroup.of(topic) != nil {
		return
	}
	groups := o.readersByTopic[topic].groups
	delete(groups, ofGroup)
	if len(groups) == 0 {
		delete(o.readersByTopic, topic)
		o.committedBytes -= topicIndexBytes
	}
}

// groupsOf lists the groups with a committed or pending offset for one of the topics, sorted.
func (o *offsets) groupsOf(topics map[string]uuid.UUID) (groups []string) {
	for name := range topics {
		for ofGroup := range o.readersByTopic[name].groups {
			groups = append(groups, ofGroup.group)
		}
	}
	for _, pending := range o.pending {
		groups = append(groups, pending.withTopics(topics)...)
	}
	slices.Sort(groups)
	return slices.Compact(groups)
}

// hasPending reports whether an open transaction may change the partition's offset (KIP-447).
func (o *offsets) hasPending(group, topic string, partition int32) bool {
	for producer := range o.openProducers[group] {
		if _, ok := o.pending[producer][group].get(topic, partition); ok {
			return true
		}
	}
	return false
}

// belongsToOtherTopic reports whether a committed or pending offset belongs to a topic that has the
// same name but another id.
func (o *offsets) belongsToOtherTopic(group string, tp topicPartition, id uuid.UUID) bool {
	for producer := range o.openProducers[group] {
		if v, ok := o.pending[producer][group].get(tp.topic, tp.partition); ok && !v.matchesTopic(id) {
			return true
		}
	}
	v, ok := o.committed[group].get(tp.topic, tp.partition)
	return ok && !v.matchesTopic(id)
}

// partitionsOf lists the partitions for which a group has a committed or pending offset, sorted.
func (o *offsets) partitionsOf(group string) []topicPartition {
	set := make(map[topicPartition]struct{})
	for tp := range o.committed[group].all() {
		set[tp] = struct{}{}
	}
	for producer := range o.openProducers[group] {
		for tp := range o.pending[producer][group].all() {
			set[tp] = struct{}{}
		}
	}
	return slices.SortedFunc(maps.Keys(set), compareTopicPartition)
}

func offsetFromValue(v *protocol.OffsetCommitValue, recordOffset int64) offset {
	return offset{
		offset: v.Offset, leaderEpoch: v.LeaderEpoch, metadata: v.Metadata, commitTimeMs: v.CommitTimestamp,
		expireTimeMs: v.ExpireTimestamp, topicID: v.TopicId, recordOffset: recordOffset,
	}
}

// replayCommit stores an offset as committed, or as pending if it is part of a transaction.
func (o *offsets) replayCommit(producerID int64, group, topic string, partition int32, v offset) {
	if producerID < 0 {
		o.putCommitted(group, topic, partition, v)
		return
	}
	if o.pending[producerID] == nil {
		o.pending[producerID] = make(groupOffsets)
	}
	o.pending[producerID].open(group).put(topic, partition, v)
	if o.openProducers[group] == nil {
		o.openProducers[group] = make(map[int64]struct{})
	}
	o.openProducers[group][producerID] = struct{}{}
}

// replayTombstone removes a partition's committed offset and its pending offsets.
func (o *offsets) replayTombstone(group, topic string, partition int32) {
	o.removeCommitted(group, topic, partition)
	for producer := range o.openProducers[group] {
		o.pending[producer].remove(group, topic, partition)
		if _, remains := o.pending[producer][group]; !remains {
			o.removeOpenProducer(group, producer)
		}
	}
}

func (o *offsets) removeOpenProducer(group string, producer int64) {
	delete(o.openProducers[group], producer)
	if len(o.openProducers[group]) == 0 {
		delete(o.openProducers, group)
	}
}

// replayEnd commits or aborts a transaction's pending offsets. If a non-transactional commit was
// written for the same partition, the offset whose record is later in the log wins; the position of
// the transaction's marker does not matter. Compaction keeps that same record, so a reload gives
// the same result.
func (o *offsets) replayEnd(producerID int64, commit bool) {
	pending, ok := o.pending[producerID]
	if !ok {
		return
	}
	delete(o.pending, producerID)
	for group, topics := range pending {
		o.removeOpenProducer(group, producerID)
		if !commit {
			continue
		}
		for tp, v := range topics.all() {
			if old, ok := o.committed[group].get(tp.topic, tp.partition); ok && old.recordOffset >= v.recordOffset {
				continue
			}
			o.putCommitted(group, tp.topic, tp.partition, v)
		}
	}
}
