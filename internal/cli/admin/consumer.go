package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/duration"
)

const (
	assignorPackage  = "org.apache.kafka.clients.consumer."
	defaultAssignors = assignorPackage + "RangeAssignor," + assignorPackage + "CooperativeStickyAssignor"
)

var assignors = map[string]func() kgo.GroupBalancer{
	assignorPackage + "RangeAssignor":             kgo.RangeBalancer,
	assignorPackage + "RoundRobinAssignor":        kgo.RoundRobinBalancer,
	assignorPackage + "StickyAssignor":            kgo.StickyBalancer,
	assignorPackage + "CooperativeStickyAssignor": kgo.CooperativeStickyBalancer,
}

// balancers translates a list of assignor classes. It returns nil if one of them is unknown.
func balancers(classes string) (list []kgo.GroupBalancer) {
	for class := range strings.SplitSeq(classes, ",") {
		newBalancer := assignors[strings.TrimSpace(class)]
		if newBalancer == nil {
			return nil
		}
		list = append(list, newBalancer())
	}
	return list
}

func (s *Settings) consumerOptions() []kgo.Opt {
	opts := []kgo.Opt{
		kgo.WithDecompressor(s.decompressor),
		kgo.Rack(s.String("client.rack")),
		kgo.BrokerMaxReadBytes(maxFrameBytes), // a response has at least one batch, however large
		kgo.FetchMaxBytes(int32(min(s.Long("fetch.max.bytes"), maxFrameBytes))),
		kgo.FetchMinBytes(int32(s.Long("fetch.min.bytes"))),
		kgo.FetchMaxWait(s.Millis("fetch.max.wait.ms")),
	}
	if s.Bool("allow.auto.create.topics") {
		opts = append(opts, kgo.AllowAutoTopicCreation())
	}
	if !s.Bool("check.crcs") {
		opts = append(opts, kgo.DisableFetchCRCValidation())
	}
	if s.role == ShareConsumer {
		return append(opts, kgo.ShareGroup(s.String("group.id")), kgo.ShareMaxRecords(int32(s.Long("max.poll.records"))))
	}
	if s.Is("isolation.level", "read_committed") {
		opts = append(opts, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	if s.role == GroupConsumer {
		opts = append(opts, s.groupOptions()...)
	}
	return append(opts, kgo.FetchMaxPartitionBytes(int32(s.Long("max.partition.fetch.bytes"))), kgo.ConsumeResetOffset(s.ResetOffset()))
}

// groupOptions returns the options of a group member, which commits only the records that the tool marks with MarkCommitRecords.
func (s *Settings) groupOptions() []kgo.Opt {
	opts := []kgo.Opt{
		kgo.ConsumerGroup(s.String("group.id")),
		kgo.RebalanceTimeout(s.Millis("max.poll.interval.ms")),
		kgo.OnOffsetsFetched(s.resetPositions),
	}
	if id := s.String("group.instance.id"); id != "" {
		opts = append(opts, kgo.InstanceID(id))
	}
	if s.Bool("enable.auto.commit") {
		opts = append(opts, kgo.AutoCommitMarks(), kgo.AutoCommitInterval(s.Millis("auto.commit.interval.ms")))
	} else {
		s.Ignore("auto.commit.interval.ms", "enable.auto.commit is false")
		opts = append(opts, kgo.DisableAutoCommit())
	}
	if s.Is("group.protocol", "classic") {
		s.Ignore("group.remote.assignor", "it needs group.protocol=consumer")
		return append(opts,
			kgo.Balancers(balancers(s.String("partition.assignment.strategy"))...),
			kgo.SessionTimeout(s.Millis("session.timeout.ms")),
			kgo.HeartbeatInterval(s.Millis("heartbeat.interval.ms")),
		)
	}
	for _, key := range []string{"partition.assignment.strategy", "session.timeout.ms", "heartbeat.interval.ms"} {
		s.Ignore(key, "it needs group.protocol=classic")
	}
	balancer := kgo.StickyBalancer() // which asks the coordinator for its uniform assignor
	if s.Is("group.remote.assignor", "range") {
		balancer = kgo.RangeBalancer()
	}
	return append(opts, kgo.ServerSideBalancer(), kgo.Balancers(balancer))
}

func resetDuration(policy string) (time.Duration, bool) {
	text, hasPrefix := strings.CutPrefix(policy, "by_duration:")
	age, ok := duration.ParseISO(text)
	return age, hasPrefix && ok && age >= 0
}

// resetTimestamp returns the time at which auto.offset.reset=by_duration starts.
func (s *Settings) resetTimestamp() (unixMilli int64, ok bool) {
	age, ok := resetDuration(s.String("auto.offset.reset"))
	return max(time.Now().Add(-age).UnixMilli(), 0), ok
}

// ResetOffset returns where auto.offset.reset puts a consumer that has no valid position.
func (s *Settings) ResetOffset() kgo.Offset {
	timestamp, byDuration := s.resetTimestamp()
	switch {
	case byDuration:
		return kgo.NewOffset().AfterMilli(timestamp)
	case s.Is("auto.offset.reset", "earliest"):
		return kgo.NewOffset().AtStart()
	case s.Is("auto.offset.reset", "none"):
		return kgo.NoResetOffset().AtEnd()
	}
	return kgo.NewOffset().AtEnd()
}

// ErrNoOffset stops a consumer that may not choose its own position.
var ErrNoOffset = errors.New("there is no committed offset, and auto.offset.reset is none")

// resetPositions applies auto.offset.reset to newly assigned partitions whose commit is missing or
// outside the log. franz-go would commit such a position only after a record, so the group's next
// run would reset again and skip the records in between.
func (s *Settings) resetPositions(ctx context.Context, client *kgo.Client, response *kmsg.OffsetFetchResponse) error {
	commits := map[string][]kmsg.OffsetFetchResponseGroupTopicPartition{}
	for _, group := range response.Groups {
		for _, topic := range group.Topics {
			commits[topic.Topic] = topic.Partitions
		}
	}
	if s.Is("auto.offset.reset", "none") {
		return requireCommits(commits)
	}
	if len(commits) == 0 {
		return nil
	}
	starts, ends, targets := s.listOffsets(ctx, kadm.NewClient(client), slices.Collect(maps.Keys(commits)))
	positions := map[string]map[int32]kgo.EpochOffset{}
	for topic, partitions := range commits {
		positions[topic] = map[int32]kgo.EpochOffset{}
		for _, commit := range partitions {
			start, hasStart := listedOffset(starts, topic, commit.Partition)
			end, hasEnd := listedOffset(ends, topic, commit.Partition)
			target, hasTarget := listedOffset(targets, topic, commit.Partition)
			// Past the end, a commit with an epoch is left to the client's truncation check.
			invalid := commit.Offset < 0 || hasStart && commit.Offset < start || hasEnd && commit.Offset > end && commit.LeaderEpoch < 0
			if commit.ErrorCode == 0 && invalid && hasTarget {
				positions[topic][commit.Partition] = kgo.EpochOffset{Epoch: -1, Offset: target}
			}
		}
	}
	client.SetOffsets(positions)
	return nil
}

func requireCommits(commits map[string][]kmsg.OffsetFetchResponseGroupTopicPartition) error {
	for topic, partitions := range commits {
		for _, commit := range partitions {
			if commit.ErrorCode == 0 && commit.Offset < 0 {
				return fmt.Errorf("%s-%d: %w", topic, commit.Partition, ErrNoOffset)
			}
		}
	}
	return nil
}

// listOffsets returns the bounds of logs, and the targets of auto.offset.reset. It leaves out
// unavailable partitions, which must not hold up the others; franz-go resets those later.
func (s *Settings) listOffsets(ctx context.Context, client *kadm.Client, topics []string) (starts, ends, targets kadm.ListedOffsets) {
	list := func(request func(context.Context, ...string) (kadm.ListedOffsets, error)) kadm.ListedOffsets {
		ctx, cancel := context.WithTimeout(ctx, s.groupWait(lookupTime))
		defer cancel()
		offsets, _ := request(ctx, topics...)
		return offsets
	}
	starts = list(client.ListStartOffsets)
	ends = list(client.ListEndOffsets)
	timestamp, byDuration := s.resetTimestamp()
	switch {
	case byDuration:
		targets = list(func(ctx context.Context, topics ...string) (kadm.ListedOffsets, error) {
			return client.ListOffsetsAfterMilli(ctx, timestamp, topics...)
		})
	case s.Is("auto.offset.reset", "earliest"):
		targets = starts
	case s.Is("isolation.level", "read_committed"):
		targets = list(client.ListCommittedOffsets)
	default:
		targets = ends
	}
	return starts, ends, targets
}

func listedOffset(offsets kadm.ListedOffsets, topic string, partition int32) (int64, bool) {
	listed, ok := offsets.Lookup(topic, partition)
	return listed.Offset, ok && listed.Err == nil && listed.Offset >= 0
}

// Commit commits the marked records at the end of a run, also after a signal. It does nothing
// without a group, or with enable.auto.commit=false.
func (s *Settings) Commit(ctx context.Context, client *kgo.Client) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.groupWait(commitTime))
	defer cancel()
	if err := client.CommitMarkedOffsets(ctx); err != nil {
		return fmt.Errorf("commit the group's offsets: %w", err)
	}
	return nil
}
