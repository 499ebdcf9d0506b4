package usage

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/logging/plural"
	"github.com/ottla-io/ottla/internal/storage"
)

// replicaSizes has the bytes of the replicas that brokers have reported.
type replicaSizes map[storage.TopicPartition][]int64

func (r *run) readSizes(ctx context.Context, b brokers) replicaSizes {
	results := r.LogDirs(ctx, b.serving)
	r.leaveOut("the sizes", results.Failures("broker"))
	sizes := replicaSizes{}
	for _, broker := range results {
		for _, dir := range broker.Value {
			sizes.add(dir.Topics)
		}
	}
	return sizes
}

func (s replicaSizes) add(topics []kmsg.DescribeLogDirsResponseDirTopic) {
	for _, t := range topics {
		for _, p := range t.Partitions {
			if tp := (storage.TopicPartition{Topic: t.Topic, Partition: p.Partition}); !p.IsFuture {
				s[tp] = append(s[tp], p.Size)
			}
		}
	}
}

// size is a sum of bytes that may lack some of its parts.
type size struct {
	Bytes     *int64 `json:"bytes"` // nil if no part is known
	IsPartial bool   `json:"isPartial"`
}

func (s *size) add(bytes int64) {
	if s.Bytes == nil {
		s.Bytes = new(int64)
	}
	*s.Bytes += bytes
}

// known returns the bytes, or -1.
func (s size) known() int64 {
	if s.Bytes == nil {
		return -1
	}
	return *s.Bytes
}

func (s size) String() string {
	switch {
	case s.Bytes == nil:
		return "unknown"
	case s.IsPartial:
		return "at least " + plural.Bytes(*s.Bytes)
	}
	return plural.Bytes(*s.Bytes)
}

// of returns the size of one copy of a topic, and that of all its replicas.
func (s replicaSizes) of(topic kmsg.MetadataResponseTopic) (one, all size) {
	for _, p := range topic.Partitions {
		replicas := s[storage.TopicPartition{Topic: *topic.Topic, Partition: p.Partition}]
		one.IsPartial = one.IsPartial || len(replicas) == 0
		all.IsPartial = all.IsPartial || len(replicas) < len(p.Replicas)
		if len(replicas) > 0 {
			one.add(slices.Max(replicas))
		}
		for _, bytes := range replicas {
			all.add(bytes)
		}
	}
	return one, all
}
