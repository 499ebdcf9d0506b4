package metadatalog

import (
	"context"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/storage"
)

// keptRecords says what keeps a partition's old and superseded records. It is empty for an empty log.
func keptRecords(ctx context.Context, client *admin.Client, tp storage.TopicPartition) ([]string, error) {
	oldest, err := timestampAt(ctx, client, tp, 0)
	if err != nil || oldest < 0 {
		return nil, err
	}
	described, err := client.DescribeConfigs(ctx, admin.ConfigQuery{Type: kmsg.ConfigResourceTypeTopic}, []string{tp.Topic}).Get(tp.Topic)
	if err != nil {
		return nil, err
	}
	settings := topicSettings{}
	for _, c := range described {
		if c.Value != nil {
			settings[c.Name] = *c.Value
		}
	}
	lines := append(settings.deletion(time.Since(time.UnixMilli(oldest))), settings.compaction()...)
	newest, err := timestampAt(ctx, client, tp, admin.OffsetTimes["max-timestamp"])
	if at := time.UnixMilli(newest); err == nil && time.Until(at) > time.Minute {
		lines = append(lines, fmt.Sprintf("a record is dated %s, and its segment's age counts from then; message.timestamp.after.max.ms refuses such records",
			at.UTC().Format(time.RFC3339)))
	}
	return lines, nil
}

// timestampAt returns the timestamp of the record that ListOffsets finds, or -1.
func timestampAt(ctx context.Context, client *admin.Client, tp storage.TopicPartition, when int64) (int64, error) {
	return client.Timestamps(ctx, []storage.TopicPartition{tp}, when).Get(tp)
}

// topicSettings are a topic's effective settings.
type topicSettings map[string]string

func (s topicSettings) pair(key string) string { return key + "=" + s[key] }

func (s topicSettings) number(key string) int64 {
	n, _ := strconv.ParseInt(s[key], 10, 64) // the broker has checked it
	return n
}

func (s topicSettings) roll() string {
	return fmt.Sprintf("the active segment closes at the first write after %s or %s", s.pair("segment.ms"), s.pair("segment.bytes"))
}

func (s topicSettings) deletion(age time.Duration) []string {
	first := fmt.Sprintf("its first record is %v old", max(age, 0).Round(time.Second))
	if !strings.Contains(s["cleanup.policy"], "delete") {
		return []string{fmt.Sprintf("%s; %s lacks delete, so retention.ms and retention.bytes do not apply", first, s.pair("cleanup.policy"))}
	}
	var lines []string
	switch limit := s.number("retention.ms"); {
	case limit < 0:
		lines = append(lines, fmt.Sprintf("%s; with %s, no record expires", first, s.pair("retention.ms")))
	case age.Milliseconds() <= limit:
		lines = append(lines, fmt.Sprintf("%s, within %s", first, s.pair("retention.ms")))
	default:
		lines = append(lines, fmt.Sprintf("%s, past %s. A segment is deleted only when its newest record has expired, and %s; lower segment.ms to delete sooner",
			first, s.pair("retention.ms"), s.roll()), "the broker looks for expired segments every log.retention.check.interval.ms")
	}
	if s.number("retention.bytes") >= 0 {
		lines = append(lines, fmt.Sprintf("%s deletes whole segments, so the log can exceed it by %s", s.pair("retention.bytes"), s.pair("segment.bytes")))
	}
	return lines
}

func (s topicSettings) compaction() []string {
	if !strings.Contains(s["cleanup.policy"], "compact") {
		return []string{s.pair("cleanup.policy") + " lacks compact, so a key's superseded records stay"}
	}
	lines := []string{
		"superseded records stay until their successors have left the active segment; " + s.roll(),
		fmt.Sprintf("the cleaner then waits until %s of the closed segments is uncleaned; max.compaction.lag.ms ends both waits, also without a further write",
			s.pair("min.cleanable.dirty.ratio")),
	}
	if s.number("min.compaction.lag.ms") > 0 {
		lines = append(lines, "it leaves the segments with a record that is younger than "+s.pair("min.compaction.lag.ms"))
	}
	return append(lines, "a tombstone stays for "+s.pair("delete.retention.ms")+" after its first cleaning")
}
