package replica

import (
	"fmt"
	"runtime"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/uuid"
)

// bytesToReconfigure returns what it allocates to reload the settings of the topic t. It takes the least of five
// rounds, because the counter includes what other goroutines allocate.
func (w *world) bytesToReconfigure() uint64 {
	least := ^uint64(0)
	for range 5 {
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		for range 20 {
			w.ConfigsChanged([]string{"t"}, w.img)
		}
		runtime.ReadMemStats(&after)
		least = min(least, after.TotalAlloc-before.TotalAlloc)
	}
	return least
}

// createThrottled makes a topic whose list of throttled replicas names all its partitions.
func (w *world) createThrottled(name string, id byte, partitions int32) {
	records, pairs := []metadata.Record{topicRecord(name, id)}, []string(nil)
	for index := range partitions {
		r := partitionRecord(id, 1)
		r.PartitionId = index
		records = append(records, r)
		pairs = append(pairs, fmt.Sprint(index, ":1"))
	}
	w.replay(append(records, setting(name, "leader.replication.throttled.replicas", strings.Join(pairs, ",")))...)
}

func TestThrottledReplicasAreParsedOnceForATopic(t *testing.T) {
	small, large := newWorld(t), newWorld(t)
	small.createThrottled("t", 1, 20)
	large.createThrottled("t", 1, 200)
	if few, many := small.bytesToReconfigure(), large.bytesToReconfigure(); many > 15*few {
		t.Errorf("20 partitions take %d bytes, and 200 take %d", few, many)
	}
	for _, p := range large.All() {
		if !p.leaderThrottled.Load() || p.followerThrottled.Load() {
			t.Errorf("%s has the wrong throttle", p.Name())
		}
	}
}

func TestReconfiguringATopicVisitsNoOtherLog(t *testing.T) {
	w := newWorld(t)
	w.create("t", 1, 1)
	alone := w.bytesToReconfigure()
	w.createThrottled("other", 2, 1000)
	if beside := w.bytesToReconfigure(); beside > 2*alone {
		t.Errorf("the topic takes %d bytes alone, and %d beside 1,000 other logs", alone, beside)
	}
}

func TestAddingOrRemovingAReplicaCopiesNoOther(t *testing.T) {
	w := newWorld(t)
	w.createThrottled("t", 1, 3)
	firstSlot := &w.topic("t").slots[0]
	for _, replicas := range [][]int32{{2}, {1}} {
		r := partitionRecord(1, replicas...)
		r.PartitionId = 1
		w.replay(r)
		hosted := w.topic("t")
		if isHere := replicas[0] == 1; &hosted.slots[0] != firstSlot || (hosted.partition(1) != nil) != isHere || hosted.filledSlots != len(w.All()) {
			t.Errorf("with the replicas %v, the topic is a copy or wrong: %d of %d replicas", replicas, hosted.filledSlots, len(w.All()))
		}
	}
	w.replay(&metadata.RemoveTopicRecord{TopicId: uuid.UUID{1, 1}})
	if w.topic("t") != nil {
		t.Error("the deleted topic is still known")
	}
}
