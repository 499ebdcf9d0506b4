package lifecycle

import (
	"slices"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/raft"
)

// RegistrationTracker returns the publisher that registers the broker again when an upgrade of
// metadata.version adds log directories to registrations (KIP-858; Kafka's
// BrokerRegistrationTracker).
func (l *Manager) RegistrationTracker() image.Publisher { return registrationTracker{l} }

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
