package committed

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/record"
)

// busyReplica has one record, which it holds back in its first two responses.
func busyReplica(timeout time.Duration) *Reader {
	fetches := 0
	return &Reader{Name: "broker 1", Timeout: timeout, Ask: func(_ context.Context, req kmsg.Request) (kmsg.Response, error) {
		if req.Key() == kmsg.ListOffsets.Int16() {
			topic := kmsg.ListOffsetsResponseTopic{Partitions: make([]kmsg.ListOffsetsResponseTopicPartition, 1)}
			return &kmsg.ListOffsetsResponse{Topics: []kmsg.ListOffsetsResponseTopic{topic}}, nil
		}
		partitions := []kmsg.FetchResponseTopicPartition{{HighWatermark: 1, LastStableOffset: 1}}
		resp := &kmsg.FetchResponse{Topics: []kmsg.FetchResponseTopic{{Partitions: partitions}}}
		fetches++
		if fetches <= 2 {
			resp.ThrottleMillis = 1
			return resp, nil
		}
		b := record.NewBuilder(0, record.None)
		b.AppendAt(0, 1, nil, []byte("value"))
		batch, err := b.Build()
		partitions[0].RecordBatches = batch
		return resp, err
	}}
}

func TestRecordsThatAreHeldBackAreNotSkipped(t *testing.T) {
	if r, err := busyReplica(time.Hour).Peek(t.Context(), 1); r == nil {
		t.Errorf("got no record, and the error %v", err)
	}
	if _, err := busyReplica(-time.Second).Peek(t.Context(), 1); err == nil || !strings.Contains(err.Error(), "held back") {
		t.Errorf("after the timeout: %v", err)
	}
}
