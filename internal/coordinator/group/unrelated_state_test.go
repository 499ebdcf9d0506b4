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
		if byTopic := s.offsets.readersByTopic; len(byTopic) != 1 || len(byTopic["t"].groups) != 500 {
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

func TestAnOffsetTakesFewBytes(t *testing.T) {
	const groups = 2000
	for partitions, most := range map[int32]int{1: 340, 10: 70, 50: 48} {
		before, o := liveHeap(), newOffsets()
		for i := range groups * partitions {
			o.putCommitted(fmt.Sprint("application-", i/partitions), "orders", i%partitions, offset{expireTimeMs: -1})
		}
		if used := liveHeap() - before; used > most*groups*int(partitions) || used > o.committedBytes*11/10 {
			t.Errorf("groups of %d offsets use %d bytes each, and the budget counts %d", partitions, used/groups, o.committedBytes/groups)
		}
		runtime.KeepAlive(&o)
	}
}

func liveHeap() int {
	var m runtime.MemStats
	runtime.GC()
	runtime.GC() // the second one empties the pools
	runtime.ReadMemStats(&m)
	return int(m.HeapAlloc)
}

// checkTotals compares the running totals with the offsets. Each dump of a shard calls it.
func (o *offsets) checkTotals() {
	readers, bytes := map[string]map[*topicOffsets]struct{}{}, 0
	for id, t := range o.committed {
		bytes += groupOffsetsBytes + len(id)
		for _, p := range t.topics {
			if readers[p.topic] == nil {
				readers[p.topic] = map[*topicOffsets]struct{}{}
				bytes += topicIndexBytes
			}
			readers[p.topic][t] = struct{}{}
			bytes += topicBytes + len(p.topic) + len(p.entries)*offsetBytes
			for _, extra := range p.extras {
				bytes += extraBytes + len(extra.metadata)
			}
		}
	}
	same := func(want map[*topicOffsets]struct{}, got topicReaders) bool { return maps.Equal(want, got.groups) }
	if bytes != o.committedBytes || !maps.EqualFunc(readers, o.readersByTopic, same) {
		panic(fmt.Sprintf("the totals are %d bytes and %v, want %d and %v", o.committedBytes, o.readersByTopic, bytes, readers))
	}
}
