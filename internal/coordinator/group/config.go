package group

import (
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/limits/budget"
	"github.com/ottla-io/ottla/internal/record"
)

// Config holds the coordinator's settings. The comments give Kafka's keys.
type Config struct {
	OffsetsTopicPartitions int32 // offsets.topic.num.partitions; used until the topic exists
	MinSessionTimeoutMs    int32 // group.min.session.timeout.ms
	MaxSessionTimeoutMs    int32 // group.max.session.timeout.ms

	InitialRebalanceDelayMs int32 // group.initial.rebalance.delay.ms
	MaxSize                 int32 // group.max.size
	OffsetMetadataMaxBytes  int   // offset.metadata.max.bytes; like Kafka, counts UTF-16 code units

	OffsetsRetention       time.Duration      // offsets.retention.minutes
	RetentionCheckInterval time.Duration      // offsets.retention.check.interval.ms
	CommitTimeout          time.Duration      // offsets.commit.timeout.ms
	LoadBufferSize         int                // offsets.load.buffer.size, bytes
	Compression            record.Compression // offsets.topic.compression.codec
	AppendLinger           time.Duration      // group.coordinator.append.linger.ms

	Protocols []string // group.coordinator.rebalance.protocols

	Budget *budget.Budget // bounds the memory of groups and offsets; may be nil
}

// NewConfig reads the settings of a node.
func NewConfig(n *config.Node) Config {
	return Config{
		OffsetsTopicPartitions:  int32(n.Int("offsets.topic.num.partitions")),
		MinSessionTimeoutMs:     int32(n.Int("group.min.session.timeout.ms")),
		MaxSessionTimeoutMs:     int32(n.Int("group.max.session.timeout.ms")),
		InitialRebalanceDelayMs: int32(n.Int("group.initial.rebalance.delay.ms")),
		MaxSize:                 int32(n.Int("group.max.size")),
		OffsetMetadataMaxBytes:  n.Int("offset.metadata.max.bytes"),
		OffsetsRetention:        n.Duration("offsets.retention.minutes"),
		RetentionCheckInterval:  n.Duration("offsets.retention.check.interval.ms"),
		CommitTimeout:           n.Duration("offsets.commit.timeout.ms"),
		LoadBufferSize:          n.Int("offsets.load.buffer.size"),
		Compression:             record.Compression(n.Int("offsets.topic.compression.codec")),
		AppendLinger:            n.Duration("group.coordinator.append.linger.ms"),
		Protocols:               n.List("group.coordinator.rebalance.protocols"),
	}
}
