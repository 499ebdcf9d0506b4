package console

import (
	"fmt"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kgo"
)

// namedPartitions sends a record to the partition that the user has named, and leaves the others to the partitioner of
// the settings.
type namedPartitions struct {
	others kgo.Partitioner
	count  atomic.Int32 // of the topic's partitions, as of the last record that named one
}

func (p *namedPartitions) ForTopic(topic string) kgo.TopicPartitioner {
	return namedTopicPartitions{p.others.ForTopic(topic), &p.count}
}

// explain returns the cause of a record's failure, if that is the partition which it names.
func (p *namedPartitions) explain(r *kgo.Record) error {
	named, count := originOf(r).partition, p.count.Load()
	if count == 0 || named < count {
		return nil
	}
	return fmt.Errorf("the topic has no partition %d, only 0 to %d; add partitions, or name none, so that the key decides", named, count-1)
}

type namedTopicPartitions struct {
	kgo.TopicPartitioner
	count *atomic.Int32
}

// RequiresConsistency makes the client count all partitions, also those without a leader, so that an index is an id.
func (p namedTopicPartitions) RequiresConsistency(r *kgo.Record) bool {
	return originOf(r).partition != anyPartition || p.TopicPartitioner.RequiresConsistency(r)
}

func (p namedTopicPartitions) PartitionByBackup(r *kgo.Record, count int, backup kgo.TopicBackupIter) int {
	if named := originOf(r).partition; named != anyPartition {
		p.count.Store(int32(count))
		return int(named)
	}
	if adaptive, ok := p.TopicPartitioner.(kgo.TopicBackupPartitioner); ok {
		return adaptive.PartitionByBackup(r, count, backup)
	}
	return p.Partition(r, count)
}
