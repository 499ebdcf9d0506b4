package replica

import (
	"fmt"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/uuid"
)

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
