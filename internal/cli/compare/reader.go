package compare

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
)

const (
	fetchBytes = 1 << 20
	// debuggingReplica in ListOffsets lets a follower respond.
	debuggingReplica  = -2
	earliestTimestamp = -2
	readCommitted     = 1
	pollInterval      = 100 * time.Millisecond
)

// brokers sends requests to single brokers. It remembers those that cannot be reached, so that each
// costs one timeout and not one for every partition.
type brokers struct {
	client      *admin.Client
	unreachable map[int32]error
}

func (b *brokers) ask(ctx context.Context, id int32, req kmsg.Request) (kmsg.Response, error) {
	if err := b.unreachable[id]; err != nil {
		return nil, err
	}
	resp, err := b.client.AskNode(ctx, id, kmsg.NameForKey(req.Key()), req)
	if err != nil {
		b.unreachable[id] = fmt.Errorf("broker %d cannot be reached: %w", id, err)
		return nil, b.unreachable[id]
	}
	return resp, nil
}

// partition is a partition as the metadata describes it.
type partition struct {
	topic         string
	topicID       [16]byte
	index         int32
	replicas, isr []int32
}

func (p partition) String() string { return fmt.Sprintf("%s-%d", p.topic, p.index) }

// watermarks are a replica's offsets in one Fetch response.
type watermarks struct{ high, lastStable int64 }

// reader reads the committed records of one replica.
type reader struct {
	*brokers
	partition
	broker   int32
	next     int64         // the offset of the next fetch
	buffered []*kgo.Record // fetched, and not yet taken
}

// responseError turns a partition's error code into an error that names the broker and the remedy.
func (r *reader) responseError(code int16) error {
	var err *kerr.Error
	switch {
	case !errors.As(kerr.ErrorForCode(code), &err):
		return nil
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return fmt.Errorf("broker %d denies access: the comparison needs Read on topic %s", r.broker, r.topic)
	}
	return codeError{r.broker, err}
}

// codeError is a broker's error code for a partition.
type codeError struct {
	broker int32
	code   *kerr.Error
}

func (e codeError) Error() string {
	return fmt.Sprintf("broker %d responds with %s", e.broker, e.code.Message)
}

func (e codeError) Unwrap() error { return e.code }

func (r *reader) logStart(ctx context.Context) (int64, error) {
	p := kmsg.NewListOffsetsRequestTopicPartition()
	p.Partition, p.Timestamp = r.index, earliestTimestamp
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = debuggingReplica
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: r.topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
	resp, err := r.ask(ctx, r.broker, req)
	if err != nil {
		return 0, err
	}
	topics := resp.(*kmsg.ListOffsetsResponse).Topics
	if len(topics) != 1 || len(topics[0].Partitions) != 1 {
		return 0, fmt.Errorf("broker %d left the partition out of its response", r.broker)
	}
	return topics[0].Partitions[0].Offset, r.responseError(topics[0].Partitions[0].ErrorCode)
}

// fetch sends one Fetch at the reader's position, and repeats it while a quota throttles it.
func (r *reader) fetch(ctx context.Context, maxBytes int32) (*kmsg.FetchResponseTopicPartition, error) {
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = r.index, r.next, maxBytes
	req := kmsg.NewPtrFetchRequest()
	req.IsolationLevel, req.MaxBytes = readCommitted, maxBytes
	req.Topics = []kmsg.FetchRequestTopic{{Topic: r.topic, TopicID: r.topicID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	for {
		raw, err := r.ask(ctx, r.broker, req)
		if err != nil {
			return nil, err
		}
		switch resp := raw.(*kmsg.FetchResponse); {
		case resp.ErrorCode != 0:
			return nil, r.responseError(resp.ErrorCode)
		case len(resp.Topics) == 1 && len(resp.Topics[0].Partitions) == 1:
			return &resp.Topics[0].Partitions[0], r.responseError(resp.Topics[0].Partitions[0].ErrorCode)
		case resp.ThrottleMillis == 0:
			return nil, fmt.Errorf("broker %d left the partition out of its response", r.broker)
		}
	}
}

func (r *reader) watermarks(ctx context.Context) (watermarks, error) {
	p, err := r.fetch(ctx, 1)
	if err != nil {
		return watermarks{}, err
	}
	return watermarks{p.HighWatermark, p.LastStableOffset}, nil
}

// awaitHighWatermark returns the replica's watermarks once it has committed everything below offset.
func (r *reader) awaitHighWatermark(ctx context.Context, offset int64) (watermarks, error) {
	for deadline := time.Now().Add(r.client.Timeout); ; {
		w, err := r.watermarks(ctx)
		switch {
		case err != nil || w.high >= offset:
			return w, err
		case time.Now().After(deadline):
			return w, fmt.Errorf("broker %d has not reached offset %d, which another replica has committed", r.broker, offset)
		}
		select {
		case <-ctx.Done():
			return w, ctx.Err()
		case <-time.After(pollInterval):
		}
	}
}

// peek returns the next committed record below end without taking it, or nil if there is none.
func (r *reader) peek(ctx context.Context, end int64) (*kgo.Record, error) {
	for len(r.buffered) == 0 && r.next < end {
		p, err := r.fetch(ctx, fetchBytes)
		if err != nil {
			return nil, err
		}
		if len(p.RecordBatches) == 0 && p.LastStableOffset >= end {
			r.next = end // compaction has left nothing in between
			break
		}
		options := kgo.ProcessFetchPartitionOpts{Offset: r.next, IsolationLevel: kgo.ReadCommitted(), Topic: r.topic, Partition: r.index}
		fetched, next := kgo.ProcessFetchPartition(options, p, admin.Decompressor(), nil)
		if fetched.Err != nil {
			return nil, fmt.Errorf("broker %d has unreadable records at offset %d: %w", r.broker, max(next, r.next), fetched.Err)
		}
		if next <= r.next {
			return nil, fmt.Errorf("broker %d returns no records at offset %d, below its last stable offset", r.broker, r.next)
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
