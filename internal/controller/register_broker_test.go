package controller

import (
	"testing"

	"github.com/ottla-io/ottla/internal/protocol"
)

// An old copy of a volume has the mark of a clean shutdown too, but of an earlier incarnation.
func TestOnlyTheLastIncarnationsShutdownCountsAsClean(t *testing.T) {
	previous := newSlicingWorld(t, 1).c.state.cluster.Broker(1)
	for epoch, want := range map[int64]bool{previous.Epoch: true, previous.Epoch - 1: false, previous.Epoch + 1: false, 0: false, -1: false} {
		r := pendingRegistration{req: &protocol.BrokerRegistrationRequest{PreviousBrokerEpoch: epoch}, reportsCleanShutdown: true}
		if got := r.hasCompleteLogs(previous); got != want {
			t.Errorf("after broker epoch %d, a shutdown in %d counts as clean: %v", previous.Epoch, epoch, got)
		}
	}
}
