package replica

import (
	"errors"
	"testing"

	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/uuid"
)

func TestALogWithAnotherTopicIDIsNeitherAdoptedNorDeleted(t *testing.T) {
	for _, isLoaded := range []bool{true, false} {
		w, other := newWorld(t), uuid.UUID{9, 9}
		var err error
		if isLoaded {
			_, err = w.logs.Open(TopicPartition{Topic: "t"}, other, uuid.DirUnassigned, w.cfg.Settings(w.img, "t"))
		} else { // somebody has copied it here while the broker runs
			err = errors.Join(w.node.FS().Mkdir("/logs/t-0", 0o755), checkpoint.WritePartitionMetadata(w.node.FS(), "/logs/t-0", other))
		}
		if err != nil {
			t.Fatal(err)
		}
		w.replay(brokerRecord(1), topicRecord("t", 1), partitionRecord(1, 1))
		w.replay(removal(1))
		if id, err := checkpoint.ReadPartitionMetadata(w.node.FS(), "/logs/t-0"); id != other {
			t.Errorf("loaded %t: the directory has topic id %s (%v), want %s", isLoaded, id, err, other)
		}
	}
}
