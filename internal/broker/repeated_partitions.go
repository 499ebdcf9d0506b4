package broker

import (
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
)

// A request may name a topic or a partition more than once. As in Kafka, the last entry of a
// partition counts, and the response names each topic and each partition once.

// mergeRepeated rewrites a Produce request so that it names each topic and each partition once. Of
// several entries for a partition, it keeps the last well-formed one, which is then appended. If
// any entry for the partition is malformed, mergeRepeated stores the error in c.malformed, and the
// response reports that error even though the well-formed entry was appended.
func (c *produceCall) mergeRepeated() {
	c.malformed = nil
	if !c.hasRepeats() {
		return
	}
	var merged []protocol.ProduceRequestTopicProduceData
	topicIndexes, partitionIndexes := map[partitionKey]int{}, map[partitionKey]int{}
	c.malformed = map[partitionKey]error{}
	for _, t := range c.req.TopicData {
		i := indexOrAppend(topicIndexes, partitionKey{id: t.TopicId, topic: t.Name}, &merged)
		target := &merged[i]
		target.Name, target.TopicId = t.Name, t.TopicId
		for _, p := range t.PartitionData {
			key := partitionKey{t.TopicId, t.Name, p.Index}
			j := indexOrAppend(partitionIndexes, key, &target.PartitionData)
			target.PartitionData[j].Index = p.Index
			if _, err := record.FromProduce(p.Records, c.ctx.APIVersion); err == nil {
				target.PartitionData[j] = p
			} else if c.partitionExists(&t, p.Index) {
				c.malformed[key] = err
			}
		}
	}
	c.req.TopicData = merged
}

// hasRepeats reports whether the request names a topic twice, or a partition twice within a topic.
func (c *produceCall) hasRepeats() bool {
	topics := c.req.TopicData
	if len(topics) == 1 && len(topics[0].PartitionData) == 1 {
		return false
	}
	if c.seen == nil {
		c.seen = map[partitionKey]struct{}{}
	}
	defer clear(c.seen)
	entries := 0
	for i := range topics {
		t := &topics[i]
		c.seen[partitionKey{t.TopicId, t.Name, -1}] = struct{}{} // partition -1 stands for the topic itself
		for j := range t.PartitionData {
			c.seen[partitionKey{t.TopicId, t.Name, t.PartitionData[j].Index}] = struct{}{}
		}
		entries += 1 + len(t.PartitionData)
	}
	return len(c.seen) < entries
}

// partitionExists reports whether the metadata knows a partition of the request.
func (c *produceCall) partitionExists(t *protocol.ProduceRequestTopicProduceData, index int32) bool {
	return c.b.Image().Topics.Partition(c.topicName(t), index) != nil
}

// mergedDeletions returns the topics of a DeleteRecords request with each partition named once.
func mergedDeletions(req *protocol.DeleteRecordsRequest) []protocol.DeleteRecordsRequestDeleteRecordsTopic {
	var merged []protocol.DeleteRecordsRequestDeleteRecordsTopic
	topicIndexes, partitionIndexes := map[string]int{}, map[replica.TopicPartition]int{}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			i := indexOrAppend(topicIndexes, t.Name, &merged)
			tp := replica.TopicPartition{Topic: t.Name, Partition: p.PartitionIndex}
			j := indexOrAppend(partitionIndexes, tp, &merged[i].Partitions)
			merged[i].Name, merged[i].Partitions[j] = t.Name, p
		}
	}
	return merged
}

// replicaMove is one partition of an AlterReplicaLogDirs request and its target directory.
type replicaMove struct {
	replica.TopicPartition
	path string
}

// mergedMoves returns the moves of an AlterReplicaLogDirs request with each partition named once.
func mergedMoves(req *protocol.AlterReplicaLogDirsRequest) []replicaMove {
	var moves []replicaMove
	moveIndexes := map[replica.TopicPartition]int{}
	for _, d := range req.Dirs {
		for _, t := range d.Topics {
			for _, p := range t.Partitions {
				tp := replica.TopicPartition{Topic: t.Name, Partition: p}
				i := indexOrAppend(moveIndexes, tp, &moves)
				moves[i] = replicaMove{tp, d.Path}
			}
		}
	}
	return moves
}

// indexOrAppend returns the index of key's element in list. For a new key it appends a zero
// element.
func indexOrAppend[K comparable, E any](indexes map[K]int, key K, list *[]E) int {
	i, ok := indexes[key]
	if !ok {
		var zero E
		i = len(*list)
		indexes[key], *list = i, append(*list, zero)
	}
	return i
}
