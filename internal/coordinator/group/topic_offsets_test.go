package group

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/ottla-io/ottla/internal/uuid"
)

// The offsets of a group behave like a sorted map, with and without extras.
func TestTopicOffsetsAgainstMap(t *testing.T) {
	random := rand.New(rand.NewPCG(1, 2))
	for _, partitions := range []int32{2, 16, 48} {
		o, want := newOffsets(), map[topicPartition]offset{}
		for i := range int64(2000) {
			tp := topicPartition{[]string{"t", "a", "z"}[random.IntN(3)], random.Int32N(partitions)}
			v := offset{offset: i, leaderEpoch: int32(i + 1), commitTimeMs: i + 2, recordOffset: i + 3, expireTimeMs: -1, topicID: uuid.UUID{1}}
			switch random.IntN(200) {
			case 0:
				v.metadata = "metadata"
			case 1:
				v.expireTimeMs = i
			case 2:
				v.topicID = uuid.Zero
			}
			if random.IntN(2) == 0 {
				want[tp] = v
				o.putCommitted("g", tp.topic, tp.partition, v)
			} else {
				delete(want, tp)
				o.removeCommitted("g", tp.topic, tp.partition)
			}
			o.checkTotals()
			ofGroup := o.committed["g"]
			var order []topicPartition
			for tp := range ofGroup.all() {
				order = append(order, tp)
			}
			got, _ := ofGroup.get(tp.topic, tp.partition)
			if got != want[tp] || !maps.Equal(maps.Collect(ofGroup.all()), want) || len(o.committed) != min(len(want), 1) ||
				ofGroup.count() != len(want) || !slices.IsSortedFunc(order, compareTopicPartition) {
				t.Fatalf("step %d: %+v, want %v", i, ofGroup, want)
			}
		}
	}
}
