package lifecycle

import (
	"slices"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/raft"
)

// RegistrationTracker returns an image publisher that watches this broker's registration (Kafka's
// BrokerRegistrationTracker). Under an old metadata.version, a registration has no log directories
// (KIP-858). After an upgrade to a version that stores them, the publisher makes the broker
// register again.
func (m *Manager) RegistrationTracker() image.Publisher { return registrationTracker{m} }

type registrationTracker struct{ l *Manager }

func (registrationTracker) Name() string { return "broker registration" }

func (registrationTracker) OnControllerChange(raft.LeaderAndEpoch) {}

func (t registrationTracker) OnMetadataUpdate(d *image.Delta, img *image.Image, _ image.Manifest) {
	changed := d.MetadataVersionChanged() || slices.Contains(d.Brokers(), t.l.id)
	registration := img.Cluster.Broker(t.l.id)
	if changed && registration != nil && len(registration.Directories) == 0 &&
		img.Features.MetadataVersion().DirectoryAssignment() {
		t.l.env.Logger().Info("Registering again", "broker", t.l.id, "reason", "metadata.version now records log directories")
		t.l.resendRegistration()
	}
}
