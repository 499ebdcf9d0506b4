package metadatalog

import (
	"context"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/raft/raftlog"
	"github.com/ottla-io/ottla/internal/raft/snapshot"
)

// A snapshot of which only the first part came is not explained as if it were the whole.
func TestAPartOfASnapshotIsNotTheWhole(t *testing.T) {
	const whole = "snapshot"
	for _, has := range []int{len(whole), 5} {
		f := &ledgerFetch{ask: func(_ context.Context, _ string, req kmsg.Request) (kmsg.Response, error) {
			from := int(req.(*kmsg.FetchSnapshotRequest).Topics[0].Partitions[0].Position)
			p := kmsg.NewFetchSnapshotResponseTopicPartition()
			p.Size, p.Bytes = int64(len(whole)), []byte(whole[from:min(from+3, has)])
			r := kmsg.NewPtrFetchSnapshotResponse()
			r.Topics = []kmsg.FetchSnapshotResponseTopic{{Topic: raftlog.Topic, Partitions: []kmsg.FetchSnapshotResponseTopicPartition{p}}}
			return r, nil
		}}
		b, err := f.snapshot(t.Context(), snapshot.ID{EndOffset: 10, Epoch: 1})
		if complete := has == len(whole); complete != (err == nil) || complete && string(b) != whole {
			t.Errorf("%d of %d bytes: %q, %v", has, len(whole), b, err)
		}
	}
}
