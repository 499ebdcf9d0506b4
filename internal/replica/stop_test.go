package replica

import (
	"errors"
	"testing"

	"github.com/ottla-io/ottla/internal/kerr"
)

// The warning about lost acks=1 records is decided when the replica stops, so no append may pass later.
func TestAnAppendThatRacesAStopIsNotAcknowledged(t *testing.T) {
	w := newWorld(t)
	p := w.create("t", 1, 1, 2)
	a := w.NewAppend()
	a.Acks, a.Entries = AcksLeader, append(a.Entries, AppendEntry{Partition: p, Records: records(1)})
	p.append(a, &a.Entries[0])
	must(t, a.Entries[0].Err)
	w.replay(removal(1))
	if complete, err := a.check(&a.Entries[0]); !complete || !errors.Is(err, kerr.NotLeaderOrFollower) {
		t.Errorf("the append to a deleted replica is complete=%v with error %v, want NOT_LEADER_OR_FOLLOWER", complete, err)
	}
}
