package storage

import (
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage/segment"
)

// LogConfig holds the topic settings that a log uses, like Kafka's class of that name.
type LogConfig struct {
	SegmentBytes    int   // segment.bytes
	SegmentMs       int64 // segment.ms
	SegmentJitterMs int64 // segment.jitter.ms
	IndexBytes      int   // segment.index.bytes
	IndexInterval   int   // index.interval.bytes
	Preallocate     bool  // preallocate
	FlushMessages   int64 // flush.messages
	FlushMs         int64 // flush.ms
	RetentionBytes  int64 // retention.bytes; < 0: no limit
	RetentionMs     int64 // retention.ms; < 0: no limit
	DeleteDelay     time.Duration
	MaxMessageBytes int // max.message.bytes
	MaxRecordBytes  int // max.decompressed.message.bytes

	Compact, Delete    bool    // cleanup.policy
	MinDirtyRatio      float64 // min.cleanable.dirty.ratio
	MinCompactionLagMs int64   // min.compaction.lag.ms
	MaxCompactionLagMs int64   // max.compaction.lag.ms
	DeleteRetentionMs  int64   // delete.retention.ms, of tombstones
	TimestampType      record.TimestampType
	Before, After      int64 // message.timestamp.{before,after}.max.ms

	// Recompress is set unless compression.type is "producer". Batches are then stored with Codec.
	Recompress bool
	Codec      record.Compression
	Level      int

	// Tier is nil unless remote.storage.enable is true.
	Tier *TierConfig

	// ProducerExpiry is producer.id.expiration.ms of the node.
	ProducerExpiry time.Duration

	// Provisional marks the settings of a log that was loaded from disk and that the metadata has
	// not claimed yet, or of a tiered topic on a broker without tiered storage. Retention,
	// compaction and producer expiry skip such a log.
	Provisional bool
}

// AsProvisional returns the settings to load a log with. They lack the topic's overrides and the
// dynamic defaults, so nothing may be deleted because of them.
func (c LogConfig) AsProvisional() LogConfig {
	c.Provisional, c.ProducerExpiry, c.Tier = true, math.MaxInt64, nil
	return c
}

// LogConfigFrom builds a log's settings from the effective configuration of its topic.
func LogConfigFrom(t config.Topic, producerExpiry time.Duration) LogConfig {
	c := LogConfig{
		SegmentBytes: t.Int("segment.bytes"), SegmentMs: t.Long("segment.ms"), SegmentJitterMs: t.Long("segment.jitter.ms"),
		IndexBytes: t.Int("segment.index.bytes"), IndexInterval: t.Int("index.interval.bytes"),
		Preallocate: t.Bool("preallocate"), FlushMessages: t.Long("flush.messages"), FlushMs: t.Long("flush.ms"),
		RetentionBytes: retentionLimit(t, "retention.bytes"), RetentionMs: retentionLimit(t, "retention.ms"),
		DeleteDelay:     time.Duration(t.Long("file.delete.delay.ms")) * time.Millisecond,
		MaxMessageBytes: t.Int("max.message.bytes"), MaxRecordBytes: t.Int("max.decompressed.message.bytes"),
		Before: t.Long("message.timestamp.before.max.ms"), After: t.Long("message.timestamp.after.max.ms"),
		MinDirtyRatio: t.Double("min.cleanable.dirty.ratio"), DeleteRetentionMs: t.Long("delete.retention.ms"),
		MinCompactionLagMs: t.Long("min.compaction.lag.ms"), MaxCompactionLagMs: t.Long("max.compaction.lag.ms"),
		ProducerExpiry: producerExpiry,
	}
	if b := t.Int("internal.segment.bytes"); b > 0 {
		c.SegmentBytes = b
	}
	policy := t.List("cleanup.policy")
	c.Compact, c.Delete = slices.Contains(policy, "compact"), slices.Contains(policy, "delete")
	if t.String("message.timestamp.type") == "LogAppendTime" {
		c.TimestampType = record.LogAppendTime
	}
	c.compression(t)
	if TierUnavailable(t) {
		return c.AsProvisional()
	}
	c.Tier = tierConfigFrom(t)
	return c
}

// retentionLimit reads a retention setting. A stored value that is not a number means no limit,
// because zero would delete everything.
func retentionLimit(t config.Topic, key string) int64 {
	n, err := strconv.ParseInt(t.String(key), 10, 64)
	if err != nil {
		return -1
	}
	return n
}

// maxSegmentMs is how long a segment may stay active. The cleaner skips the active segment, so it
// must roll within max.compaction.lag.ms.
func (c *LogConfig) maxSegmentMs() int64 {
	if c.Compact && c.MaxCompactionLagMs > 0 {
		return min(c.SegmentMs, c.MaxCompactionLagMs)
	}
	return c.SegmentMs
}

func (c *LogConfig) compression(t config.Topic) {
	name := t.String("compression.type")
	switch name {
	case "producer":
		return
	case "uncompressed":
		name = "none"
	}
	codec, err := record.ParseCompression(name)
	if err != nil {
		return // the name was validated when it was set
	}
	c.Recompress, c.Codec, c.Level = true, codec, record.DefaultLevel
	switch codec {
	case record.Gzip, record.LZ4, record.Zstd:
		c.Level = t.Int("compression." + name + ".level")
	case record.None, record.Snappy:
	}
}

// SegmentLimits returns the settings that size the files of a segment.
func (c *LogConfig) SegmentLimits() segment.Limits {
	return segment.Limits{SegmentBytes: c.SegmentBytes, IndexBytes: c.IndexBytes, Preallocate: c.Preallocate}
}
