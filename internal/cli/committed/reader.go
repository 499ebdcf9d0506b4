// Package committed reads one replica of a partition as a read_committed consumer does.
//
// Used by the commands that compare logs: compare-replicas and mirror verify, and by share-groups --dropped.
//
// Never chooses a broker, and never skips records that are still on their way from a remote tier.
package committed

import (
	"cmp"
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
	// recordBytes is about the size of a kgo.Record.
	recordBytes = 200
	// debuggingReplica in ListOffsets lets a follower respond.
	debuggingReplica = -2
	readCommitted    = 1
	pollInterval     = 100 * time.Millisecond

	latestTimestamp, earliestTimestamp, earliestLocalTimestamp = -1, -2, -4
	// earliestLocalFrom is the first version of ListOffsets that knows earliestLocalTimestamp.
	earliestLocalFrom = 8
)

// Reader reads the committed records of one replica. The caller sets the exported fields.
type Reader struct {
	// Name is the subject of errors, such as "broker 2".
	Name string
	// Task names what needs the records, in an error about rights. The default is "the comparison".
	Task string
	// Ask sends a request to the replica's broker.
	Ask func(context.Context, kmsg.Request) (kmsg.Response, error)
	// Timeout bounds the wait for a high watermark, and for records of a remote tier or a busy disk.
	Timeout time.Duration

	Topic     string
	TopicID   [16]byte
	Partition int32
	// MayBeFollower is set unless the broker must lead the partition.
	MayBeFollower bool
	// IncludesUncommitted makes it read as a read_uncommitted consumer instead.
	IncludesUncommitted bool

	// DecodedBytes is about the memory of all records that the reader has fetched.
	DecodedBytes int

	next     int64         // the offset of the next fetch
	buffered []*kgo.Record // fetched, and not yet taken
}

// CodeError is a broker's error code for a partition.
type CodeError struct {
	name string
	code *kerr.Error
}

func (e CodeError) Error() string { return e.name + " responds with " + e.code.Message }

// Unwrap returns the code.
func (e CodeError) Unwrap() error { return e.code }

// Check turns a partition's error code into an error that names the broker and the remedy.
func (r *Reader) Check(code int16) error {
	switch code {
	case 0:
		return nil
	case kerr.TopicAuthorizationFailed.Code:
		return fmt.Errorf("%s denies access: %s needs Read on topic %s", r.Name, cmp.Or(r.Task, "the comparison"), r.Topic)
	}
	return CodeError{r.Name, kerr.TypedErrorForCode(code)}
}

func (r *Reader) errLeftOut() error {
	return fmt.Errorf("%s left the partition out of its response", r.Name)
}

// LogStart returns the log start offset.
func (r *Reader) LogStart(ctx context.Context) (int64, error) {
	offset, _, err := r.listOffset(ctx, earliestTimestamp, 0)
	return offset, err
}

// LeaderWatermarks returns the watermarks of a replica that leads, wherever the reader stands.
func (r *Reader) LeaderWatermarks(ctx context.Context) (w Watermarks, err error) {
	if w.LastStable, _, err = r.listOffset(ctx, latestTimestamp, readCommitted); err == nil {
		w.High, _, err = r.listOffset(ctx, latestTimestamp, 0)
	}
	return w, err
}

func (r *Reader) listOffset(ctx context.Context, timestamp int64, isolation int8) (offset int64, version int16, _ error) {
	p := kmsg.NewListOffsetsRequestTopicPartition()
	p.Partition, p.Timestamp = r.Partition, timestamp
	req := kmsg.NewPtrListOffsetsRequest()
	if req.IsolationLevel = isolation; r.MayBeFollower {
		req.ReplicaID = debuggingReplica
	}
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: r.Topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
	raw, err := r.Ask(ctx, req)
	if err != nil {
		return 0, -1, err
	}
	resp := raw.(*kmsg.ListOffsetsResponse)
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return 0, -1, r.errLeftOut()
	}
	found := resp.Topics[0].Partitions[0]
	return found.Offset, resp.Version, r.Check(found.ErrorCode)
}

// fetch sends one Fetch at the reader's position, and repeats it while a quota or a busy disk holds the records back.
func (r *Reader) fetch(ctx context.Context, maxBytes int32) (*kmsg.FetchResponseTopicPartition, error) {
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = r.Partition, r.next, maxBytes
	req := kmsg.NewPtrFetchRequest()
	req.IsolationLevel, req.MaxBytes = readCommitted, maxBytes
	if r.IncludesUncommitted {
		req.IsolationLevel = 0
	}
	if maxBytes == fetchBytes {
		req.MinBytes, req.MaxWaitMillis = 1, 500 // a tiered read needs the time
	}
	req.Topics = []kmsg.FetchRequestTopic{{Topic: r.Topic, TopicID: r.TopicID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	for deadline := time.Now().Add(r.Timeout); ; {
		raw, err := r.Ask(ctx, req)
		if err != nil {
			return nil, err
		}
		switch resp := raw.(*kmsg.FetchResponse); {
		case resp.ErrorCode != 0:
			return nil, r.Check(resp.ErrorCode)
		case len(resp.Topics) == 1 && len(resp.Topics[0].Partitions) == 1:
			found := &resp.Topics[0].Partitions[0]
			isHeldBack := resp.ThrottleMillis > 0 && found.ErrorCode == 0 && len(found.RecordBatches) == 0 && r.next < r.readableEnd(found)
			if !isHeldBack || maxBytes < fetchBytes {
				return found, r.Check(found.ErrorCode)
			}
			if time.Now().After(deadline) {
				return nil, fmt.Errorf("%s has held back the records at offset %d for %v; check its disk and its quotas", r.Name, r.next, r.Timeout)
			}
		case resp.ThrottleMillis == 0:
			return nil, r.errLeftOut()
		}
	}
}

func (r *Reader) readableEnd(p *kmsg.FetchResponseTopicPartition) int64 {
	if r.IncludesUncommitted {
		return p.HighWatermark
	}
	return p.LastStableOffset
}

// Watermarks are a replica's high watermark and last stable offset.
type Watermarks struct{ High, LastStable int64 }

// Watermarks returns those of one Fetch response, which a follower gives too.
func (r *Reader) Watermarks(ctx context.Context) (Watermarks, error) {
	p, err := r.fetch(ctx, 1)
	if err != nil {
		return Watermarks{}, err
	}
	return Watermarks{p.HighWatermark, p.LastStableOffset}, nil
}

// AwaitHighWatermark returns the replica's watermarks once it has committed everything below offset.
func (r *Reader) AwaitHighWatermark(ctx context.Context, offset int64) (Watermarks, error) {
	for deadline := time.Now().Add(r.Timeout); ; {
		w, err := r.Watermarks(ctx)
		switch {
		case err != nil || w.High >= offset:
			return w, err
		case time.Now().After(deadline):
			return w, fmt.Errorf("%s has not reached offset %d, which another replica has committed", r.Name, offset)
		}
		if err := admin.Sleep(ctx, pollInterval); err != nil {
			return w, err
		}
	}
}

// isRemote reports whether the reader's position is below the replica's local log.
func (r *Reader) isRemote(ctx context.Context) (bool, error) {
	localStart, version, err := r.listOffset(ctx, earliestLocalTimestamp, 0)
	if version >= 0 && version < earliestLocalFrom {
		return false, nil
	}
	return r.next < localStart, err
}

// fetchRecords is fetch that waits for records of a remote tier. Their response is empty until they have
// been downloaded, just as that for a tail which compaction has removed.
func (r *Reader) fetchRecords(ctx context.Context) (*kmsg.FetchResponseTopicPartition, error) {
	for deadline := time.Now().Add(r.Timeout); ; {
		p, err := r.fetch(ctx, fetchBytes)
		if err != nil || len(p.RecordBatches) > 0 {
			return p, err
		}
		switch isRemote, err := r.isRemote(ctx); {
		case err != nil || !isRemote:
			return p, err
		case time.Now().After(deadline):
			return nil, fmt.Errorf("%s has not read offset %d from its remote tier within %v", r.Name, r.next, r.Timeout)
		}
		if err := admin.Sleep(ctx, pollInterval); err != nil {
			return nil, err
		}
	}
}

// Peek returns the next committed record below end without taking it, or nil if there is none.
func (r *Reader) Peek(ctx context.Context, end int64) (*kgo.Record, error) {
	for len(r.buffered) == 0 && r.next < end {
		p, err := r.fetchRecords(ctx)
		if err != nil {
			return nil, err
		}
		if len(p.RecordBatches) == 0 && r.readableEnd(p) >= end {
			r.next = end // compaction has left nothing in between
			break
		}
		options := kgo.ProcessFetchPartitionOpts{Offset: r.next, IsolationLevel: kgo.ReadCommitted(), Topic: r.Topic, Partition: r.Partition}
		if r.IncludesUncommitted {
			options.IsolationLevel = kgo.ReadUncommitted()
		}
		decompressor := new(admin.ResponseDecompressor)
		fetched, next := kgo.ProcessFetchPartition(options, p, decompressor, nil)
		if fetched.Err != nil && !errors.Is(fetched.Err, admin.ErrFetchAgain) {
			return nil, fmt.Errorf("%s has unreadable records at offset %d: %w", r.Name, max(next, r.next), admin.ExplainTooLarge(fetched.Err))
		}
		if next <= r.next {
			return nil, NoRecordsError{r.Name, r.next}
		}
		r.buffered, r.next = fetched.Records, next
		r.DecodedBytes += len(p.RecordBatches) + decompressor.Bytes() + len(r.buffered)*recordBytes
	}
	if len(r.buffered) == 0 || r.buffered[0].Offset >= end {
		return nil, nil
	}
	return r.buffered[0], nil
}

// NoRecordsError means that a replica serves less than it has promised, as a new leader does for a moment.
type NoRecordsError struct {
	name   string
	offset int64
}

func (e NoRecordsError) Error() string {
	return fmt.Sprintf("%s returns no records at offset %d, below its last stable offset", e.name, e.offset)
}

// Take moves past the record that Peek has returned.
func (r *Reader) Take() { r.buffered = r.buffered[1:] }

// MoveTo sets the position.
func (r *Reader) MoveTo(offset int64) { r.next, r.buffered = offset, nil }

// SkipTo moves the position forward, and keeps the fetched records from there on.
func (r *Reader) SkipTo(offset int64) {
	for len(r.buffered) > 0 && r.buffered[0].Offset < offset {
		r.Take()
	}
	r.next = max(r.next, offset)
}
