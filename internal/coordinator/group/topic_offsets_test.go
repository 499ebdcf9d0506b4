package group

import (
	"maps"
	"math/rand/v2"
	"testing"
)

// The offsets of a group behave like a map, with and without their index.
func TestTopicOffsetsAgainstMap(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, partitions := range []int32{2, maxScanned, 3 * maxScanned} {
		groups, want := groupOffsets{}, map[topicPartition]offset{}
		for i := range int64(2000) {
			tp := topicPartition{"t", random.Int32N(partitions)}
			if random.IntN(2) == 0 {
				want[tp] = offset{offset: i}
				groups.put("g", tp.topic, tp.partition, want[tp])
			} else {
				delete(want, tp)
				groups.remove("g", tp.topic, tp.partition)
			}
			got, _ := groups["g"].get(tp.topic, tp.partition)
			if got != want[tp] || !maps.Equal(maps.Collect(groups["g"].all()), want) || len(groups) != min(len(want), 1) {
				t.Fatalf("step %d: %+v, want %v", i, groups["g"], want)
			}
		}
	}
}
