package node

import (
	"math"
	"testing"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/storage/checkpoint"
)

// After a move between directories, the log of a Kafka leader lacks an epoch in which nothing was appended.
func TestLogEndOfALeaderThatLacksItsEpoch(t *testing.T) {
	for _, c := range []struct {
		epochs      []checkpoint.EpochStart
		leaderEpoch int32
		end         int64
		maxRequests int
	}{
		{[]checkpoint.EpochStart{{Epoch: 0, Start: 0}, {Epoch: 7, Start: 50}}, 7, 90, 1},
		{[]checkpoint.EpochStart{{Epoch: 0, Start: 0}, {Epoch: 6, Start: 50}}, 7, 90, 4},
		{[]checkpoint.EpochStart{{Epoch: 0, Start: 0}}, 1, 90, 2},
		{[]checkpoint.EpochStart{{Epoch: 2, Start: 0}, {Epoch: 3, Start: 50}}, math.MaxInt32, 90, 32},
		{nil, 0, 0, 1},
		{nil, 7, 0, 4},
	} {
		var leader checkpoint.LeaderEpochs
		leader.Replace(c.epochs)
		tp := replica.TopicPartition{Topic: "t"}
		q := newLogEndQuery(1, []leadership{{tp, c.leaderEpoch}})
		for requests := 0; len(q.searches) > 0 && requests < c.maxRequests; requests++ {
			epoch, end := leader.EndOffsetFor(q.request().Topics[0].Partitions[0].LeaderEpoch, c.end)
			q.apply(&protocol.OffsetForLeaderEpochResponse{Topics: []protocol.OffsetForLeaderEpochResponseOffsetForLeaderTopicResult{{
				Topic: "t", Partitions: []protocol.OffsetForLeaderEpochResponseEpochEndOffset{{LeaderEpoch: epoch, EndOffset: end}},
			}}})
		}
		if end, ok := q.ends[tp]; !ok || end != c.end {
			t.Errorf("%+v: the log ends at %d, known: %t", c, end, ok)
		}
	}
}
