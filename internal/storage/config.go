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
	SegmentBytes    int           // segment.bytes
	SegmentMs       int64         // segment.ms
	SegmentJitterMs int64         // segment.jitter.ms
	IndexBytes      int           // segment.index.bytes
	IndexInterval   int           // index.interval.bytes
	Preallocate     bool          // preallocate
	FlushMessages   int64         // flush.messages
	FlushMs         int64         // flush.ms
	RetentionBytes  int64         // retention.bytes; < 0: no limit
	RetentionMs     int64         // retention.ms; < 0: no limit
	DeleteDelay     time.Duration // file.delete.delay.ms
	MaxMessageBytes int           // max.message.bytes
	MaxRecordBytes  int           // max.decompressed.message.bytes

	Compact, Delete    bool    // cleanup.policy
	MinDirtyRatio      float64 // min.cleanable.dirty.ratio
	MinCompactionLagMs int64   // min.compaction.lag.ms
	MaxCompactionLagMs int64   // max.compaction.lag.ms
	DeleteRetentionMs  int64   // delete.retention.ms: how long tombstones are kept
	TimestampType      record.TimestampType
	Before, After      int64 // message.timestamp.{before,after}.max.ms

	// Recompress is set unless compression.type is "producer". Batches are then stored with Codec
	// at compression level Level.
	Recompress bool
	Codec      record.Compression
	Level      int

	// Tier is nil unless remote.storage.enable is true.
	Tier *TierConfig

	// ProducerExpiry is producer.id.expiration.ms, which is a setting of the node and not of the
	// topic.
	ProducerExpiry time.Duration

	// Provisional is set if these may not be the topic's real settings, so that nothing may be
	// deleted because of them. Retention, compaction and producer expiry skip such a log. A log has
	// provisional settings from being loaded until the metadata supplies its topic's configs (see
	// Log.Claim), and also while its topic is tiered but this broker has no tiered storage.
	Provisional bool
}

// AsProvisional returns a copy of c that deletes nothing. Logs are loaded with such settings,
// because the topic's own configs and the dynamic defaults are not known until the metadata has
// loaded.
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
		DeleteDelay:     t.Duration("file.delete.delay.ms"),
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
	c.setCompression(t)
	if TierUnavailable(t) {
		return c.AsProvisional()
	}
	c.Tier = tierConfigFrom(t)
	return c
}

// retentionLimit reads a retention setting. It returns -1, which means no limit, if the stored
// value is not a number. Reading such a value as zero would delete all records.
func retentionLimit(t config.Topic, key string) int64 {
	n, err := strconv.ParseInt(t.String(key), 10, 64)
	if err != nil {
		return -1
	}
	return n
}

// maxSegmentMs returns how long a segment may stay active. That is segment.ms, capped for a
// compacted topic at max.compaction.lag.ms, because the cleaner can only compact a segment after it
// has rolled.
func (c *LogConfig) maxSegmentMs() int64 {
	if c.Compact && c.MaxCompactionLagMs > 0 {
		return min(c.SegmentMs, c.MaxCompactionLagMs)
	}
	return c.SegmentMs
}

func (c *LogConfig) setCompression(t config.Topic) {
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
