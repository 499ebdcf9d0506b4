package replica

import (
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/uuid"
)

// cutting returns a leader with five records, whose metadata has just cut them to two.
func cutting(t *testing.T) (*world, *Partition) {
	w := newWorld(t)
	p := w.create("t", 1, 1, 2)
	w.produce("t", AcksLeader, 0, 2)
	w.produce("t", AcksLeader, 0, 3)
	w.SetMirrorTopics(map[uuid.UUID]MirrorTopic{p.ID: {ReadOnly: true, Cuts: []MirrorCut{{Offset: 2, SaveFrom: 2, Epoch: 1}}}})
	w.replay(change(1, 1))
	return w, p
}

func (w *world) hasUnmirroredFiles() bool {
	return strings.Contains(strings.Join(w.node.Disk().Files(), " "), "unmirrored.")
}

func TestMetadataDoesNotWaitForACut(t *testing.T) {
	w, p := cutting(t)
	if w.hasUnmirroredFiles() || p.IsLeader() || p.IsOffline() || w.Stats().Offline > 0 {
		t.Error("Apply has copied records, or the replica leads or counts as offline before its cut")
	}
	w.fetch(2, 0, 1, part("t", 2)).check(t, 0, kerr.NotLeaderOrFollower, -1, 0)
	w.replay(change(1, 2))
	w.replay(change(1, 1))
	w.sim.RunFor(time.Second)
	if log := p.Log(); !w.hasUnmirroredFiles() || !p.IsLeader() || log.EndOffset() != 2 || log.LatestEpoch() != 3 {
		t.Error("after its cut, the replica does not lead in the latest epoch with two records and a copy of the others")
	}
}

func TestACutThatIsLoweredMeanwhileAppliesToo(t *testing.T) {
	w, p := cutting(t)
	w.SetMirrorTopics(map[uuid.UUID]MirrorTopic{p.ID: {ReadOnly: true, Cuts: []MirrorCut{{Whole: true, Epoch: 2}}}})
	w.replay(change(1, 1))
	if w.sim.RunFor(time.Second); !p.IsLeader() || p.Log().EndOffset() != 0 {
		t.Error("the replica does not lead with an empty log")
	}
}

func TestACutEndsWithItsReplica(t *testing.T) {
	for name, end := range map[string]func(*world){
		"deletion": func(w *world) { w.replay(removal(1)) },
		"shutdown": func(w *world) { must(t, w.Close()) },
	} {
		w, p := cutting(t)
		end(w)
		if w.sim.RunFor(time.Second); w.hasUnmirroredFiles() || p.IsLeader() {
			t.Errorf("the cut has gone on after the %s", name)
		}
	}
}
