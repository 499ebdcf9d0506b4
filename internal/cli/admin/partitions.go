package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/controller/topicname"
	"github.com/ottla-io/ottla/internal/storage"
)

// Metadata asks for some topics, or for all if names is nil. It creates none.
func (a *Client) Metadata(ctx context.Context, call string, names []string) (*kmsg.MetadataResponse, error) {
	req := kmsg.NewPtrMetadataRequest()
	if names != nil {
		req.Topics = make([]kmsg.MetadataRequestTopic, len(names))
	}
	for i := range names {
		req.Topics[i].Topic = &names[i]
	}
	answer, err := a.Ask(ctx, call, req)
	if err != nil {
		return nil, err
	}
	resp := answer.(*kmsg.MetadataResponse)
	resp.Brokers = ServingBrokers(resp)
	return resp, nil
}

// ServingBrokers returns the brokers of a response that are not fenced.
func ServingBrokers(resp *kmsg.MetadataResponse) []kmsg.MetadataResponseBroker {
	if ListsFencedBrokers(resp) {
		return nil
	}
	return resp.Brokers
}

// ListsFencedBrokers reports whether the brokers of a response are all fenced. Ottla then lists them
// without a controller or a leader, where Kafka lists none.
func ListsFencedBrokers(resp *kmsg.MetadataResponse) bool {
	hasLeader := func(t kmsg.MetadataResponseTopic) bool {
		return slices.ContainsFunc(t.Partitions, func(p kmsg.MetadataResponseTopicPartition) bool { return p.Leader >= 0 })
	}
	const sinceKafka4 = 13 // under ZooKeeper, serving brokers can lack a controller
	return resp.Version >= sinceKafka4 && resp.ControllerID < 0 && !slices.ContainsFunc(resp.Topics, hasLeader)
}

// DescribeTopics returns the metadata of the named topics, or an error for each that is missing or forbidden.
func (a *Client) DescribeTopics(ctx context.Context, names []string) Results[string, kmsg.MetadataResponseTopic] {
	return Each(ctx, ToAny[string](a, PartitionsPerRequest), names, func(_ Node, names []string, out Results[string, kmsg.MetadataResponseTopic]) error {
		resp, err := a.Metadata(ctx, "describeTopics", names)
		if err != nil {
			return err
		}
		for _, t := range resp.Topics {
			out.Set(*t.Topic, t, AnswerError(t.ErrorCode, nil))
		}
		return nil
	})
}

// PartitionsOf returns a topic's partitions, sorted.
func PartitionsOf(topic kmsg.MetadataResponseTopic) []storage.TopicPartition {
	partitions := make([]storage.TopicPartition, len(topic.Partitions))
	for i := range partitions {
		partitions[i] = storage.TopicPartition{Topic: *topic.Topic, Partition: int32(i)}
	}
	return partitions
}

// ByTopic groups the numbers of partitions by their topic, which is the form that requests need.
func ByTopic(partitions []storage.TopicPartition) map[string][]int32 {
	numbers := map[string][]int32{}
	for _, tp := range partitions {
		numbers[tp.Topic] = append(numbers[tp.Topic], tp.Partition)
	}
	return numbers
}

// CheckVisible returns an error if a pattern is the plain name of a topic that this user may not describe.
// A listing leaves such a topic out, just as one that does not exist.
func (a *Client) CheckVisible(ctx context.Context, pattern string) error {
	names := strings.FieldsFunc(pattern, func(r rune) bool { return r == ',' || r == '|' })
	topics := a.DescribeTopics(ctx, slices.DeleteFunc(names, func(name string) bool { return !plainName.MatchString(name) }))
	maps.DeleteFunc(topics, func(_ string, r Result[kmsg.MetadataResponseTopic]) bool {
		return !errors.Is(r.Err, kerr.TopicAuthorizationFailed)
	})
	return topics.Failures("topic")
}

var plainName = regexp.MustCompile(`^[\w.-]{1,249}$`)

// OffsetTimes maps the names of special times, such as "latest", to their timestamps in ListOffsets.
var OffsetTimes = map[string]int64{
	"latest": -1, "earliest": -2, "max-timestamp": -3, "earliest-local": -4, "latest-tiered": -5, "earliest-pending-upload": -6,
}

// Offsets has an offset or an error for each partition.
type Offsets = Results[storage.TopicPartition, int64]

// ListOffsets asks the leaders of partitions for their offsets at a time, which is in Unix milliseconds or one of
// OffsetTimes. The offset is -1 if the partition has no record at or after that time.
func (a *Client) ListOffsets(ctx context.Context, partitions []storage.TopicPartition, when int64) Offsets {
	return a.ListIsolatedOffsets(ctx, partitions, when, 0)
}

// ListIsolatedOffsets is ListOffsets with an isolation level. At level 1, read_committed, the latest offset is the last stable one.
func (a *Client) ListIsolatedOffsets(ctx context.Context, partitions []storage.TopicPartition, when int64, isolation int8) Offsets {
	return Each(ctx, a.Leaders(), partitions, func(n Node, partitions []storage.TopicPartition, out Offsets) error {
		return OffsetsAt(ctx, n, -1, isolation, partitions, when, out)
	})
}

// OffsetsAt sends one ListOffsets to one broker, and stores the results in out. A consumer's replicaID is -1.
func OffsetsAt(ctx context.Context, to kmsg.Requestor, replicaID int32, isolation int8, partitions []storage.TopicPartition, when int64, out Offsets) error {
	return listOffsets(ctx, to, replicaID, isolation, partitions, when, func(tp storage.TopicPartition, p foundOffset) {
		out.Set(tp, p.Offset, AnswerError(p.ErrorCode, nil))
	})
}

// Timestamps is ListOffsets for the timestamps of the records that it finds. A timestamp is -1 if there is no record.
func (a *Client) Timestamps(ctx context.Context, partitions []storage.TopicPartition, when int64) Results[storage.TopicPartition, int64] {
	return Each(ctx, a.Leaders(), partitions, func(n Node, partitions []storage.TopicPartition, out Results[storage.TopicPartition, int64]) error {
		return listOffsets(ctx, n, -1, 0, partitions, when, func(tp storage.TopicPartition, p foundOffset) {
			out.Set(tp, p.Timestamp, AnswerError(p.ErrorCode, nil))
		})
	})
}

type foundOffset = kmsg.ListOffsetsResponseTopicPartition

func listOffsets(
	ctx context.Context, to kmsg.Requestor, replicaID int32, isolation int8, partitions []storage.TopicPartition, when int64,
	found func(storage.TopicPartition, foundOffset),
) error {
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID, req.IsolationLevel = replicaID, isolation
	for topic, numbers := range ByTopic(partitions) {
		rt := kmsg.ListOffsetsRequestTopic{Topic: topic}
		for _, p := range numbers {
			rt.Partitions = append(rt.Partitions, kmsg.ListOffsetsRequestTopicPartition{Partition: p, CurrentLeaderEpoch: -1, Timestamp: when})
		}
		req.Topics = append(req.Topics, rt)
	}
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			found(storage.TopicPartition{Topic: t.Topic, Partition: p.Partition}, p)
		}
	}
	return nil
}

// LogDirs returns the directories of brokers.
func (a *Client) LogDirs(ctx context.Context, brokers []int32) Results[int32, []kmsg.DescribeLogDirsResponseDir] {
	return Singly(ctx, a.Nodes(), brokers, func(n Node, _ int32) ([]kmsg.DescribeLogDirsResponseDir, error) {
		resp, err := kmsg.NewPtrDescribeLogDirsRequest().RequestWith(ctx, n)
		if err != nil {
			return nil, err
		}
		return resp.Dirs, AnswerError(resp.ErrorCode, nil)
	})
}

// Reassignment is a running reassignment of a partition.
type Reassignment = kmsg.ListPartitionReassignmentsResponseTopicPartition

// Reassignments asks the controller for all running reassignments.
func (a *Client) Reassignments(ctx context.Context) (map[storage.TopicPartition]Reassignment, error) {
	resp, err := kmsg.NewPtrListPartitionReassignmentsRequest().RequestWith(ctx, a)
	if err != nil {
		return nil, err
	}
	found := map[storage.TopicPartition]Reassignment{}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			found[storage.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = p
		}
	}
	return found, AnswerError(resp.ErrorCode, resp.ErrorMessage)
}

// SortedPartitions are the keys of a map, by topic and number.
func SortedPartitions[V any](m map[storage.TopicPartition]V) []storage.TopicPartition {
	return slices.SortedFunc(maps.Keys(m), storage.TopicPartition.Compare)
}

// Topics returns the metadata of all topics that the user may describe.
func (a *Client) Topics(ctx context.Context) ([]kmsg.MetadataResponseTopic, error) {
	resp, err := a.Metadata(ctx, "listTopics", nil)
	if err != nil {
		return nil, err
	}
	return resp.Topics, nil
}

// TopicAlternatives splits the value of --topic at its commas, and ignores blanks and quotes, as Kafka does.
func TopicAlternatives(raw string) []string {
	return strings.Split(strings.NewReplacer(" ", "", `"`, "", "'", "").Replace(strings.TrimSpace(raw)), ",")
}

// CheckNamesExist fails if one of the alternatives is a legal name that no topic has, as after a slip of the pen in a list.
func CheckNamesExist(alternatives, topics []string) error {
	absent := slices.DeleteFunc(slices.Clone(alternatives), func(text string) bool {
		return topicname.Validate(text) != nil || slices.Contains(topics, text)
	})
	if len(absent) == 0 {
		return nil
	}
	return fmt.Errorf("topic %s does not exist, or no ACL lets this user describe it", strings.Join(absent, ", "))
}

// TopicPattern compiles the value of --topic, which must match a topic's whole name. An alternative that is a
// legal name matches only that name, although it may have dots.
func TopicPattern(raw string) (*regexp.Regexp, error) {
	alternatives := TopicAlternatives(raw)
	for i, text := range alternatives {
		if topicname.Validate(text) == nil {
			alternatives[i] = regexp.QuoteMeta(text)
		}
	}
	expr := strings.Join(alternatives, "|")
	re, err := regexp.Compile(`\A(?:` + expr + `)\z`)
	if err != nil {
		return nil, fmt.Errorf("topic pattern %s is malformed; %s", expr, patternAdvice(expr))
	}
	return re, nil
}

// javaOnlySyntax matches lookaround, atomic groups, backreferences and possessive quantifiers.
var javaOnlySyntax = regexp.MustCompile(`\(\?(<?[=!]|>)|\\[1-9k]|[*+?}]\+`)

func patternAdvice(expr string) string {
	if javaOnlySyntax.MatchString(expr) {
		return "Ottla's regular expressions (RE2) have no lookahead, lookbehind, backreferences or possessive quantifiers, unlike Java's; " +
			"for example, write [^_].* instead of ^(?!_).*"
	}
	return "use a regular expression"
}

// DeleteTopics deletes topics by name.
func (a *Client) DeleteTopics(ctx context.Context, names []string) Results[string, Done] {
	return Each(ctx, ToAny[string](a, PartitionsPerRequest), names, func(n Node, names []string, out Results[string, Done]) error {
		req := &kmsg.DeleteTopicsRequest{TimeoutMillis: 30000, TopicNames: names}
		for _, name := range names {
			req.Topics = append(req.Topics, kmsg.DeleteTopicsRequestTopic{Topic: &name})
		}
		resp, err := req.RequestWith(ctx, n)
		if err != nil {
			return err
		}
		for _, t := range resp.Topics {
			if t.Topic != nil {
				out.Set(*t.Topic, Done{}, AnswerError(t.ErrorCode, t.ErrorMessage))
			}
		}
		return nil
	})
}

// CommitOffsets sends one OffsetCommit for a group without members.
func CommitOffsets(
	ctx context.Context, n Node, id string, partitions []storage.TopicPartition, to map[storage.TopicPartition]int64, out Results[storage.TopicPartition, Done],
) error {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group = id
	for name, numbers := range ByTopic(partitions) {
		topic := kmsg.OffsetCommitRequestTopic{Topic: name}
		for _, p := range numbers {
			offset := to[storage.TopicPartition{Topic: name, Partition: p}]
			topic.Partitions = append(topic.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: p, Offset: offset, LeaderEpoch: -1, Metadata: new("")})
		}
		req.Topics = append(req.Topics, topic)
	}
	resp, err := req.RequestWith(ctx, n)
	if err != nil {
		return err
	}
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			out.Set(storage.TopicPartition{Topic: topic.Topic, Partition: p.Partition}, Done{}, WriteError(p.ErrorCode, nil))
		}
	}
	return nil
}

// Commits are the committed offsets of one group.
type Commits map[storage.TopicPartition]kmsg.OffsetFetchResponseGroupTopicPartition

// FetchCommits asks a coordinator for all committed offsets of some groups, and stores them in out.
func FetchCommits(ctx context.Context, n Node, ids []string, out Results[string, Commits]) error {
	req := &kmsg.OffsetFetchRequest{Group: ids[0]}
	for _, id := range ids {
		req.Groups = append(req.Groups, kmsg.OffsetFetchRequestGroup{Group: id, MemberEpoch: -1})
	}
	resp, err := req.RequestWith(ctx, n)
	if err != nil {
		return err
	}
	maps.Copy(out, CommitsIn(resp, ids[0]))
	if resp.Version >= 8 || len(ids) == 1 {
		return nil
	}
	return FetchCommits(ctx, n, ids[1:], out)
}

// CommitsIn returns the offsets in a response by group. Before Kafka 3.0, a response has only the first group of its
// request, and does not name it.
func CommitsIn(resp *kmsg.OffsetFetchResponse, firstGroup string) Results[string, Commits] {
	out := Results[string, Commits]{}
	for _, g := range resp.Groups {
		commits := Commits{}
		for _, topic := range g.Topics {
			for _, p := range topic.Partitions {
				commits[storage.TopicPartition{Topic: topic.Topic, Partition: p.Partition}] = p
			}
		}
		out.Set(g.Group, commits, AnswerError(g.ErrorCode, nil))
	}
	if resp.Version >= 8 {
		return out
	}
	commits := Commits{}
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			commits[storage.TopicPartition{Topic: topic.Topic, Partition: p.Partition}] = kmsg.OffsetFetchResponseGroupTopicPartition(p)
		}
	}
	out.Set(firstGroup, commits, AnswerError(resp.ErrorCode, nil))
	return out
}
