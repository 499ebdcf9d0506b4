package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
)

const (
	fetchBytes        = 1 << 20
	earliestTimestamp = -2
	latestTimestamp   = -1
	readCommitted     = 1
)

// interruption is an error that a new attempt may not meet.
type interruption struct{ error }

// reader reads the committed records of one side of a partition from its leader.
type reader struct {
	client *admin.Client
	side   string
	topic  string
	index  int32

	topicID                      [16]byte
	leader                       int32
	start, stable, highWatermark int64

	next     int64         // the offset of the next fetch
	buffered []*kgo.Record // fetched, and not yet taken
}

func metadataOf(ctx context.Context, client *admin.Client, topics ...string) (*kmsg.MetadataResponse, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{}
	for _, name := range topics {
		req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
	}
	resp, err := client.Ask(ctx, "Metadata", req)
	if err != nil {
		return nil, err
	}
	return resp.(*kmsg.MetadataResponse), nil
}

func isCompacted(ctx context.Context, client *admin.Client, topic string) (bool, error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	req.Resources = []kmsg.DescribeConfigsRequestResource{
		{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: topic, ConfigNames: []string{"cleanup.policy"}},
	}
	resp, err := client.Ask(ctx, "DescribeConfigs", req)
	if err != nil {
		return false, err
	}
	for _, r := range resp.(*kmsg.DescribeConfigsResponse).Resources {
		if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
			return false, err
		}
		for _, c := range r.Configs {
			if c.Value != nil {
				return strings.Contains(*c.Value, "compact"), nil
			}
		}
	}
	return false, errors.New("the broker does not describe cleanup.policy")
}

func (r *reader) check(code int16) error {
	err := kerr.ErrorForCode(code)
	if err == nil {
		return nil
	}
	named := fmt.Errorf("%s responds with %s", r.side, kerr.TypedErrorForCode(code).Message)
	if kerr.IsRetriable(err) || errors.Is(err, kerr.OffsetOutOfRange) {
		return interruption{named}
	}
	return named
}

func (r *reader) askLeader(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, r.client.Timeout)
	defer cancel()
	resp, err := r.client.Routed().Broker(int(r.leader)).Request(ctx, req)
	if err != nil {
		return nil, interruption{fmt.Errorf("broker %d of %s: %w", r.leader, r.side, err)}
	}
	return resp, nil
}

// open finds the partition's leader and its offsets.
func (r *reader) open(ctx context.Context) error {
	metadata, err := metadataOf(ctx, r.client, r.topic)
	if err != nil {
		return err
	}
	r.leader = -1
	for _, t := range metadata.Topics {
		if err := r.check(t.ErrorCode); err != nil {
			return err
		}
		for _, p := range t.Partitions {
			if p.Partition == r.index {
				r.topicID, r.leader = t.TopicID, p.Leader
			}
		}
	}
	if r.leader < 0 {
		return interruption{fmt.Errorf("%s has no leader for it", r.side)}
	}
	var errs [3]error
	r.start, errs[0] = r.offset(ctx, earliestTimestamp, 0)
	r.stable, errs[1] = r.offset(ctx, latestTimestamp, readCommitted)
	r.highWatermark, errs[2] = r.offset(ctx, latestTimestamp, 0)
	return cmp.Or(errs[:]...)
}

func (r *reader) offset(ctx context.Context, timestamp int64, isolation int8) (int64, error) {
	p := kmsg.NewListOffsetsRequestTopicPartition()
	p.Partition, p.Timestamp = r.index, timestamp
	req := kmsg.NewPtrListOffsetsRequest()
	req.IsolationLevel = isolation
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: r.topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
	resp, err := r.askLeader(ctx, req)
	if err != nil {
		return 0, err
	}
	topics := resp.(*kmsg.ListOffsetsResponse).Topics
	if len(topics) != 1 || len(topics[0].Partitions) != 1 {
		return 0, fmt.Errorf("%s left the partition out of its response", r.side)
	}
	return topics[0].Partitions[0].Offset, r.check(topics[0].Partitions[0].ErrorCode)
}

// fetch sends one Fetch at the reader's position, and repeats it while a quota throttles it.
func (r *reader) fetch(ctx context.Context) (*kmsg.FetchResponseTopicPartition, error) {
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = r.index, r.next, fetchBytes
	req := kmsg.NewPtrFetchRequest()
	req.IsolationLevel, req.MaxBytes = readCommitted, fetchBytes
	req.MinBytes, req.MaxWaitMillis = 1, 500 // a tiered read needs the time
	req.Topics = []kmsg.FetchRequestTopic{{Topic: r.topic, TopicID: r.topicID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	for {
		raw, err := r.askLeader(ctx, req)
		if err != nil {
			return nil, err
		}
		switch resp := raw.(*kmsg.FetchResponse); {
		case resp.ErrorCode != 0:
			return nil, r.check(resp.ErrorCode)
		case len(resp.Topics) == 1 && len(resp.Topics[0].Partitions) == 1:
			return &resp.Topics[0].Partitions[0], r.check(resp.Topics[0].Partitions[0].ErrorCode)
		case resp.ThrottleMillis == 0:
			return nil, fmt.Errorf("%s left the partition out of its response", r.side)
		}
	}
}

// peek returns the next committed record below end without taking it, or nil if there is none.
func (r *reader) peek(ctx context.Context, end int64) (*kgo.Record, error) {
	for len(r.buffered) == 0 && r.next < end {
		p, err := r.fetch(ctx)
		if err != nil {
			return nil, err
		}
		options := kgo.ProcessFetchPartitionOpts{Offset: r.next, IsolationLevel: kgo.ReadCommitted(), Topic: r.topic, Partition: r.index}
		fetched, next := kgo.ProcessFetchPartition(options, p, admin.Decompressor(), nil)
		if fetched.Err != nil {
			return nil, fmt.Errorf("%s has unreadable records at offset %d: %w", r.side, max(next, r.next), fetched.Err)
		}
		if next <= r.next {
			return nil, interruption{fmt.Errorf("%s returns no records at offset %d", r.side, r.next)}
		}
		r.buffered, r.next = fetched.Records, next
	}
	if len(r.buffered) == 0 || r.buffered[0].Offset >= end {
		return nil, nil
	}
	return r.buffered[0], nil
}

func (r *reader) take() { r.buffered = r.buffered[1:] }

func (r *reader) seek(offset int64) { r.next, r.buffered = offset, nil }
