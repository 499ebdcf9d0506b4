package fetcher

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

// The follower has seven records, of which four are committed. It gets one response as a Kafka leader may fill it.
func TestResponsesAsKafkaFillsThem(t *testing.T) {
	diverging := partitionData(9, 5)
	diverging.DivergingEpoch = protocol.FetchResponseEpochEndOffset{Epoch: 0, EndOffset: 6}
	moved := partitionData(9, 5)
	moved.ErrorCode = kerr.OffsetMovedToTieredStorage.Code
	cut := leaderBatch(8, 0, 1)
	for name, c := range map[string]struct {
		response                  *protocol.FetchResponsePartitionData
		start, highWatermark, end int64
	}{
		"offsets beside a diverging epoch":   {diverging, 0, 4, 6},
		"offsets beside an error":            {moved, 0, 4, 7},
		"the beginning of a further batch":   {partitionData(9, 0, leaderBatch(7, 0, 1), cut[:len(cut)/2]), 0, 8, 8},
		"less than a further batch's size":   {partitionData(9, 0, leaderBatch(7, 0, 1), cut[:5]), 0, 8, 8},
		"a lower high watermark":             {partitionData(2, 0), 0, 4, 7},
		"a log start above the local commit": {partitionData(5, 6), 5, 5, 7},
	} {
		t.Run(name, func(t *testing.T) {
			l := &testLeader{}
			w, _ := ledBy(t, l)
			responses := []*protocol.FetchResponsePartitionData{partitionData(4, 0, leaderBatch(5, 0, 1), leaderBatch(6, 0, 1)), c.response}
			l.fetch = func(*protocol.FetchRequestFetchPartition) *protocol.FetchResponsePartitionData {
				if len(responses) == 0 {
					return partitionData(0, 0)
				}
				next := responses[0]
				responses = responses[1:]
				return next
			}
			w.sim.RunFor(3 * time.Second)
			w.expectLog(c.start, c.highWatermark, c.end)
		})
	}
}
