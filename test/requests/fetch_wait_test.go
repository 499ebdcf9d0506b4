package requests

import (
	"testing"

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
