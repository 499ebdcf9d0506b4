package lifecycle

import (
	"errors"
	"fmt"

	"github.com/ottla-io/ottla/internal/image"
)

// ErrReplaced is the reason why a broker exits when another process has taken over its id. An
// example is a clone that registered while this broker was frozen for longer than its session.
var ErrReplaced = errors.New("another process is registered with this broker id")

// hasLoadedRegistration reports whether the loaded metadata names this incarnation. A controller's word
// that the broker has caught up does not prove that: it may have founded a second quorum, whose offsets
// say nothing about this log.
func (m *Manager) hasLoadedRegistration() bool {
	registration := m.loadedImage().Cluster.Broker(m.id)
	return registration != nil && registration.IncarnationID == m.incarnation
}

// CheckIncarnation fails if the image shows a later, unfenced incarnation of this broker. Images
// name leaders by broker id, so applying such an image would give partitions two leaders.
//
// A later incarnation that is still fenced is not an error, because it leads no partition. Its
// registration may stem from the delayed request of a dead process, so this broker just registers
// again.
func (m *Manager) CheckIncarnation(img *image.Image) error {
	registration, epoch := img.Cluster.Broker(m.id), m.epoch.Load()
	if registration == nil || registration.Fenced || registration.IncarnationID == m.incarnation ||
		epoch < 0 || registration.Epoch < m.firstEpoch.Load() {
		return nil
	}
	return fmt.Errorf("%w: incarnation %s has replaced %s as broker %d",
		ErrReplaced, registration.IncarnationID, m.incarnation, m.id)
}
