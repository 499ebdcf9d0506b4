package requests

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
)

// A fetch does not wait for bytes that it could never return. Its max wait is an hour here, so the
// connection's deadline fails the test if it does.
func TestFetchDoesNotWaitInVain(t *testing.T) {
	n := start(t)
	n.create("t", 1, "segment.bytes", "1048576")
	for range 6 { // two segments of three batches
		b := record.NewBuilder(0, record.None)
		b.Append(record.NoTimestamp, nil, make([]byte, 300_000))
		is(t, "produce error", n.produce("t", 0, built(b)).ErrorCode, 0)
	}
	for name, c := range map[string]struct {
		offset             int64
		minBytes, maxBytes int32
		want               string
	}{
		"sealed segment":           {0, 3_000_000, 5_000_000, "3 batches"},
		"part of a sealed segment": {0, 3_000_000, 400_000, "1 batches"},
		"limit inside a batch":     {3, 700_000, 700_000, "2 batches"},
	} {
		r := fetchRequest(part{"t", 0, c.offset})
		r.MaxWaitMs, r.MinBytes, r.Topics[0].Partitions[0].PartitionMaxBytes = 3_600_000, c.minBytes, c.maxBytes
		is(t, name, fetched(n.fetch(n.dial(), 12, r)), "t-0 error 0 high 6 stable 6 start 0 aborted null, "+c.want)
	}
}

// Java's consumer computes its lag from the later of the two responses, so that one must not have the older offset.
func TestListOffsetsBehindAWaitingFetch(t *testing.T) {
	n := start(t)
	n.create("t", 1)
	for end, isolation := range []int8{0, 1} {
		p := n.dial()
		fetch := fetchRequest(part{"t", 0, int64(end)})
		fetch.MaxWaitMs, fetch.IsolationLevel = 3_600_000, isolation
		p.send(12, fetch)
		latest := protocol.ListOffsetsRequestListOffsetsPartition{CurrentLeaderEpoch: -1, Timestamp: -1}
		p.send(7, &protocol.ListOffsetsRequest{ReplicaId: -1, IsolationLevel: isolation, Topics: []protocol.ListOffsetsRequestListOffsetsTopic{
			{Name: "t", Partitions: []protocol.ListOffsetsRequestListOffsetsPartition{latest}},
		}})
		time.Sleep(100 * time.Millisecond) // for a node that would look up the offset at once
		b := record.NewBuilder(0, record.None)
		b.Append(record.NoTimestamp, nil, nil)
		is(t, "produce error", n.produce("t", 0, built(b)).ErrorCode, 0)
		p.frame()
		is(t, "end offset", receive[*protocol.ListOffsetsResponse](p, 7).Topics[0].Partitions[0].Offset, int64(end+1))
	}
}
