package image

import (
	"bytes"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/uuid"
)

func TestSlowSnapshotIsFollowedByAPause(t *testing.T) {
	w, made := newWorld(t), 0
	w.l.AddPublisher(NewSnapshotGenerator(w.env, 1, 0, func(raft.SnapshotID, int64) (SnapshotWriter, error) {
		made++
		w.env.now += time.Second
		return &memorySnapshot{}, nil
	}))
	w.commit("a")
	for _, step := range []struct {
		wait time.Duration
		want int
	}{{0, 1}, {9*time.Second - 1, 1}, {1, 2}} {
		w.env.now += step.wait
		if w.commit("noop"); made != step.want {
			t.Fatalf("%d snapshots at %s, want %d", made, w.env.now, step.want)
		}
	}
}

func TestTransientWriteGivesTheSameBytes(t *testing.T) {
	records := []metadata.Record{&metadata.TopicRecord{Name: "a", TopicId: uuid.UUID{1}}}
	for i := range int32(3 * recordsPerBatch) {
		records = append(records, &metadata.PartitionRecord{TopicId: uuid.UUID{1}, PartitionId: i,
			Replicas: []int32{i % 7}, Leader: i % 7, LeaderEpoch: i % 3})
	}
	img := replayAll(t, Empty, Provenance{}, records...)
	encode := func(o WriteOptions) (out []byte) {
		err := img.Write(writerFunc(func(batch []metadata.Versioned) (err error) {
			for i := 0; i < len(batch) && err == nil; i++ {
				out, err = metadata.AppendRecord(out, batch[i].Record, batch[i].Version)
			}
			return err
		}), o)
		if err != nil {
			t.Fatal(err)
		}
		return out
	}
	if !bytes.Equal(encode(WriteOptions{}), encode(WriteOptions{Transient: true})) {
		t.Error("reused records changed the snapshot")
	}
}
