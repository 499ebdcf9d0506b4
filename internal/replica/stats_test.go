package replica

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
)

// A failed request that is counted tells of something to look after: what comes with every change of a leader, or from a client that begins
// behind the end, does not count.
func TestFailedRequestMetrics(t *testing.T) {
	w, _ := newISRWorld(t)
	createWithISR(w, 1)
	w.produce("t", AcksLeader, 0, 1)
	count := func(what string, produces, fetches int64) {
		t.Helper()
		if p, f := w.Traffic.FailedProduceRequests.Load(), w.Traffic.FailedFetchRequests.Load(); p != produces || f != fetches {
			t.Errorf("%s: %d failed produces, %d failed fetches; expected %d, %d", what, p, f, produces, fetches)
		}
	}
	w.fetch(-1, 0, 1, part("t", 7)).check(t, 0, kerr.OffsetOutOfRange, -1, 0)
	w.produce("unknown", AcksLeader, 0, 1).check(t, kerr.UnknownTopicOrPartition, -1)
	count("what is expected", 0, 0)
	broken := part("t", 0)
	broken.MaxBytes = -1
	w.fetch(-1, 0, 1, broken).check(t, 0, kerr.UnknownServerError, -1, 0)
	count("a fetch that cannot be", 0, 1)
	w.replay(setting("t", "min.insync.replicas", "2"))
	w.produce("t", AcksAll, time.Second, 1).check(t, kerr.NotEnoughReplicas, -1)
	count("too few replicas", 1, 1)
}
