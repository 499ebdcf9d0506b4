package group

import (
	"fmt"
	"maps"
	"testing"

	"github.com/ottla-io/ottla/internal/coordinator"
)

func TestUnrelatedOffsetsCostNoAllocations(t *testing.T) {
	w := newWorld()
	fresh := offset{commitTimeMs: w.clock.Now().UnixMilli(), expireTimeMs: -1}
	records := []coordinator.Record{offsetRecord("reader", "u", 0, fresh)}
	for i := range int32(5000) {
		records = append(records, offsetRecord(fmt.Sprint("g", i/10), "t", i%10, fresh))
	}
	w.write(t, records...)
	w.on(t, func(s *shard) {
		for name, operation := range map[string]func(){
			"deleting an unread topic": func() { s.deleteOffsetsOfTopics([]Topic{{Name: "unread"}}) },
			"deleting one group's topic": func() {
				s.offsets.putCommitted("reader", "u", 0, fresh)
				s.deleteOffsetsOfTopics([]Topic{{Name: "u"}})
			},
			"a check for expired offsets": s.expireOffsets,
		} {
			if allocations := testing.AllocsPerRun(2, operation); allocations > 100 {
				t.Errorf("%s takes %v allocations beside 500 other groups", name, allocations)
			}
		}
		if !maps.Equal(s.offsets.countByTopic, map[string]int{"t": 5000}) {
			t.Errorf("the remaining offsets are %v", s.offsets.countByTopic)
		}
		if _, transient := s.Bytes(); transient {
			t.Error("a shard without members would be measured again and again")
		}
	})
}

// checkTotals compares the running totals with the offsets. Each dump of a shard calls it.
func (o *offsets) checkTotals() {
	counts := map[string]int{}
	for _, t := range o.committed {
		for _, e := range t.entries {
			counts[e.key.topic]++
		}
	}
	if bytes := o.committed.bytes(); bytes != o.committedBytes || !maps.Equal(counts, o.countByTopic) {
		panic(fmt.Sprintf("the totals are %d bytes and %v, want %d and %v", o.committedBytes, o.countByTopic, bytes, counts))
	}
}
