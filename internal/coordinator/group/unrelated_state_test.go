package group

import (
	"fmt"
	"maps"
	"runtime"
	"slices"
	"testing"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/uuid"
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
		if byTopic := s.offsets.groupsByTopic; len(byTopic) != 1 || len(byTopic["t"]) != 500 {
			t.Errorf("the remaining offsets are %v", byTopic)
		}
		if _, transient := s.Bytes(); transient {
			t.Error("a shard without members would be measured again and again")
		}
	})
}

func TestFindingATopicsGroupsVisitsNoOthers(t *testing.T) {
	o := newOffsets()
	o.putCommitted("reader", "deleted", 0, offset{})
	o.putCommitted("other", "kept", 0, offset{})
	o.committed["other"] = nil // a visit would panic
	if groups := o.groupsOf(map[string]uuid.UUID{"deleted": {}}); !slices.Equal(groups, []string{"reader"}) {
		t.Errorf("the groups are %v", groups)
	}
}

func TestTheBudgetCountsTheIndexOfTopics(t *testing.T) {
	liveHeap := func() int {
		var m runtime.MemStats
		runtime.GC()
		runtime.GC() // the second one empties the pools
		runtime.ReadMemStats(&m)
		return int(m.HeapAlloc)
	}
	for _, c := range []struct{ groups, topics, idBytes int }{{10, 1000, 3000}, {1, 20000, 30}} {
		before, o := liveHeap(), newOffsets()
		for i := range c.groups * c.topics { // each record brings its own copy of the id
			o.putCommitted(fmt.Sprintf("%0*d", c.idBytes, i%c.groups), fmt.Sprint("topic-", i/c.groups), 0, offset{})
		}
		if used := liveHeap() - before; used > 2*o.committedBytes {
			t.Errorf("%+v: the offsets use %d bytes, and the budget counts %d", c, used, o.committedBytes)
		}
		runtime.KeepAlive(&o)
	}
}

// checkTotals compares the running totals with the offsets. Each dump of a shard calls it.
func (o *offsets) checkTotals() {
	counts := map[string]map[*topicOffsets]int{}
	for _, t := range o.committed {
		for _, e := range t.entries {
			if counts[e.key.topic] == nil {
				counts[e.key.topic] = map[*topicOffsets]int{}
			}
			counts[e.key.topic][t]++
		}
	}
	if bytes := o.committed.bytes() + len(counts)*topicIndexBytes; bytes != o.committedBytes || !maps.EqualFunc(counts, o.groupsByTopic, maps.Equal) {
		panic(fmt.Sprintf("the totals are %d bytes and %v, want %d and %v", o.committedBytes, o.groupsByTopic, bytes, counts))
	}
}
