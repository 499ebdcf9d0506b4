package broker

import (
	"sync/atomic"
	"testing"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/rpc"
)

func TestAnAbandonedRequestWritesNoMarker(t *testing.T) {
	n := runNode(t)
	n.createTopic("t", 1)
	for markers, want := range []int16{kerr.RequestTimedOut.Code, kerr.None} {
		req := &protocol.WriteTxnMarkersRequest{Markers: []protocol.WriteTxnMarkersRequestWritableTxnMarker{{
			ProducerId: 7, Topics: []protocol.WriteTxnMarkersRequestWritableTxnMarkerTopic{{Name: "t", PartitionIndexes: []int32{0}}},
		}}}
		resp := n.roundTrip(req, 1, "PLAINTEXT", func(ctx *rpc.Context, respond func(protocol.Response)) {
			ctx.Superseded = new(atomic.Bool)
			ctx.Superseded.Store(want != kerr.None)
			n.broker.WriteTxnMarkers(ctx, req, func(resp *protocol.WriteTxnMarkersResponse) { respond(resp) })
		})
		if got := resp.(*protocol.WriteTxnMarkersResponse).Markers[0].Topics[0].Partitions[0].ErrorCode; got != want {
			t.Errorf("error code %d, want %d", got, want)
		}
		if p, err := n.data.Partition(replica.TopicPartition{Topic: "t"}); err != nil || p.Log().EndOffset() != int64(markers) {
			t.Errorf("the log does not have %d markers: %v", markers, err)
		}
	}
}
