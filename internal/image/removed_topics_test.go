package image

import (
	"maps"
	"testing"

	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/uuid"
)

// A broker deletes data for these topics, so only a committed deletion may count.
func TestOnlyAReplayedDeletionCountsAsARemoval(t *testing.T) {
	w := newWorld(t)
	w.l.notesRemovedTopics = true
	w.commit("x y z", "-x", "begin -y abort")
	w.l.loadSnapshot(&snap{id: raft.SnapshotID{EndOffset: 50, Epoch: 4}, batches: []raft.Batch{w.batch(""), w.batch("y"), w.batch("")}})
	if got := w.l.TakeRemovedTopics(); !maps.Equal(got, map[uuid.UUID]bool{{'x'}: true}) || len(w.l.TakeRemovedTopics()) > 0 {
		t.Errorf("removed are %v", got)
	}
}
