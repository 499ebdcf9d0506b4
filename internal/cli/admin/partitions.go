package admin

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/storage"
)

// metadata asks for some topics, by name. What it is for stands in the error when nobody answers.
func (a *Client) metadata(ctx context.Context, call string, topics []string) ([]kmsg.MetadataResponseTopic, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{} // nil asks for all
	for _, name := range topics {
		rt := kmsg.NewMetadataRequestTopic()
		rt.Topic = kmsg.StringPtr(name)
		req.Topics = append(req.Topics, rt)
	}
	answer, err := a.Ask(ctx, call, req)
	if err != nil {
		return nil, err
	}
	return answer.(*kmsg.MetadataResponse).Topics, nil
}

// TopicsNamed is what the cluster says about some topics.
func (a *Client) TopicsNamed(ctx context.Context, names []string) ([]kmsg.MetadataResponseTopic, error) {
	return a.metadata(ctx, "describeTopics", names)
}

// Leaders are the brokers that lead partitions; those without one are missing.
func (a *Client) Leaders(ctx context.Context, partitions []storage.TopicPartition) (map[storage.TopicPartition]int32, error) {
	var names []string
	for _, tp := range partitions {
		names = append(names, tp.Topic)
	}
	slices.Sort(names)
	topics, err := a.metadata(ctx, "deleteRecords", slices.Compact(names))
	if err != nil {
		return nil, err
	}
	leaders := map[storage.TopicPartition]int32{}
	for _, at := range topics {
		for _, ap := range at.Partitions {
			if ap.Leader >= 0 && at.Topic != nil {
				leaders[storage.TopicPartition{Topic: *at.Topic, Partition: ap.Partition}] = ap.Leader
			}
		}
	}
	return leaders, nil
}

// OffsetTimes are the names of special times, as the protocol has them.
var OffsetTimes = map[string]int64{
	"latest": -1, "earliest": -2, "max-timestamp": -3, "earliest-local": -4, "latest-tiered": -5, "earliest-pending-upload": -6,
}

// OffsetAt asks the leader of a partition for the offset at a time, in ms or one of OffsetTimes; -1 is none.
func (a *Client) OffsetAt(ctx context.Context, leader int32, tp storage.TopicPartition, when int64) (int64, error) {
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = -1
	rt := kmsg.NewListOffsetsRequestTopic()
	rt.Topic = tp.Topic
	rp := kmsg.NewListOffsetsRequestTopicPartition()
	rp.Partition, rp.Timestamp = tp.Partition, when
	rt.Partitions = append(rt.Partitions, rp)
	req.Topics = append(req.Topics, rt)
	answer, err := a.AskNode(ctx, leader, "listOffsets", req)
	if err != nil {
		return 0, err
	}
	listed := answer.(*kmsg.ListOffsetsResponse)
	if len(listed.Topics) != 1 || len(listed.Topics[0].Partitions) != 1 {
		return 0, errors.New("the broker's response lacks the requested partition")
	}
	p := listed.Topics[0].Partitions[0]
	return p.Offset, AnswerError(p.ErrorCode, nil)
}

// DescribeLogDirs are the directories of one broker.
func (a *Client) DescribeLogDirs(ctx context.Context, broker int32) ([]kmsg.DescribeLogDirsResponseDir, error) {
	answer, err := a.AskNode(ctx, broker, "describeLogDirs", kmsg.NewPtrDescribeLogDirsRequest())
	if err != nil {
		return nil, err
	}
	described := answer.(*kmsg.DescribeLogDirsResponse)
	return described.Dirs, AnswerError(described.ErrorCode, nil)
}

// SortedPartitions are the keys of a map, by topic and number.
func SortedPartitions[V any](m map[storage.TopicPartition]V) []storage.TopicPartition {
	return slices.SortedFunc(maps.Keys(m), storage.TopicPartition.Compare)
}

// ReplicasOf are the brokers that have the partitions of topics.
func (a *Client) ReplicasOf(ctx context.Context, topics []string) (map[storage.TopicPartition][]int32, error) {
	found := map[storage.TopicPartition][]int32{}
	if len(topics) == 0 {
		return found, nil
	}
	described, err := a.TopicsNamed(ctx, topics)
	if err != nil {
		return nil, err
	}
	for _, at := range described {
		for _, ap := range at.Partitions {
			found[storage.TopicPartition{Topic: *at.Topic, Partition: ap.Partition}] = ap.Replicas
		}
	}
	for _, topic := range topics {
		if found[storage.TopicPartition{Topic: topic, Partition: 0}] == nil {
			return nil, fmt.Errorf("topic %s does not exist", topic)
		}
	}
	return found, nil
}

// Topics is what the cluster says about all topics.
func (a *Client) Topics(ctx context.Context) ([]kmsg.MetadataResponseTopic, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = nil
	req.AllowAutoTopicCreation = true
	answer, err := a.Ask(ctx, "listTopics", req)
	if err != nil {
		return nil, err
	}
	return answer.(*kmsg.MetadataResponse).Topics, nil
}

// TopicPattern reads --topic as Kafka does: a comma means or, blanks and quotes do not count, the whole name
// must match.
func TopicPattern(raw string) (*regexp.Regexp, error) {
	expr := strings.NewReplacer(",", "|", " ", "", `"`, "", "'", "").Replace(strings.TrimSpace(raw))
	re, err := regexp.Compile(`\A(?:` + expr + `)\z`)
	if err != nil {
		return nil, fmt.Errorf("topic pattern %s is malformed; use a regular expression", expr)
	}
	return re, nil
}
