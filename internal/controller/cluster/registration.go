package cluster

import (
	"slices"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Broker is a broker's registration (Kafka's BrokerRegistration). It is immutable; a change creates
// a new value.
type Broker struct {
	ID                   int32
	Epoch                int64 // the metadata log's end offset when this incarnation registered
	IncarnationID        uuid.UUID
	Endpoints            []metadata.RegisterBrokerRecordBrokerEndpoint
	Features             []metadata.RegisterBrokerRecordBrokerFeature
	Rack                 *string
	Fenced               bool
	InControlledShutdown bool
	Dirs                 []uuid.UUID // online log directories
	CordonedDirs         []uuid.UUID // directories that take no new replicas; nil until the broker reports them
}

// Incarnation identifies one run of a broker's process, by broker id and broker epoch.
type Incarnation struct {
	ID    int32
	Epoch int64
}

func newBroker(r *metadata.RegisterBrokerRecord) *Broker {
	return &Broker{
		ID: r.BrokerId, Epoch: r.BrokerEpoch, IncarnationID: r.IncarnationId,
		Endpoints: r.EndPoints, Features: r.Features, Rack: r.Rack,
		Fenced: r.Fenced, InControlledShutdown: r.InControlledShutdown,
		Dirs: r.LogDirs, CordonedDirs: r.CordonedLogDirs,
	}
}

// Incarnation returns the broker id and epoch of this registration.
func (b *Broker) Incarnation() Incarnation { return Incarnation{b.ID, b.Epoch} }

// Addresses returns the advertised endpoints as host:port.
func (b *Broker) Addresses() (addrs []string) {
	for _, e := range b.Endpoints {
		addrs = append(addrs, config.HostPort{Host: e.Host, Port: int(e.Port)}.String())
	}
	return addrs
}

// HasOnlineDir reports whether a replica's directory is online. A directory that is not known yet
// (unassigned or migrating) counts as online.
func (b *Broker) HasOnlineDir(dir uuid.UUID) bool {
	switch {
	case dir == uuid.DirUnassigned || dir == uuid.DirMigrating:
		return true
	case dir == uuid.DirLost:
		return false
	case len(b.Dirs) == 0:
		return true // the broker registered before KIP-858
	}
	return slices.Contains(b.Dirs, dir)
}

// HasUncordonedDirs reports whether the broker accepts new replicas.
func (b *Broker) HasUncordonedDirs() bool { return metadata.HasUncordonedDirs(b.Dirs, b.CordonedDirs) }

// CordonedDirsDiffer reports whether dirs differs, as a set, from the registered cordoned
// directories. It is also true if the broker has never reported them, so that the first report is
// stored.
func (b *Broker) CordonedDirsDiffer(dirs []uuid.UUID) bool {
	subset := func(a, b []uuid.UUID) bool {
		return !slices.ContainsFunc(a, func(dir uuid.UUID) bool { return !slices.Contains(b, dir) })
	}
	return b.CordonedDirs == nil || !subset(dirs, b.CordonedDirs) || !subset(b.CordonedDirs, dirs)
}

// supportedRange returns the levels of a feature that the broker supports, or 0 to 0 if the broker
// does not know the feature.
func (b *Broker) supportedRange(feature string) (low, high int16) {
	for _, f := range b.Features {
		if f.Name == feature {
			return f.MinSupportedVersion, f.MaxSupportedVersion
		}
	}
	return 0, 0
}

// sameChangeableFields reports whether b and o agree in all fields that a
// BrokerRegistrationChangeRecord can change.
func (b *Broker) sameChangeableFields(o *Broker) bool {
	return b.Fenced == o.Fenced && b.InControlledShutdown == o.InControlledShutdown &&
		slices.Equal(b.Dirs, o.Dirs) && slices.Equal(b.CordonedDirs, o.CordonedDirs) &&
		(b.CordonedDirs == nil) == (o.CordonedDirs == nil)
}

// Controller is a controller's registration (Kafka's ControllerRegistration).
type Controller struct {
	ID            int32
	IncarnationID uuid.UUID
	Endpoints     []metadata.RegisterControllerRecordControllerEndpoint
	Features      []metadata.RegisterControllerRecordControllerFeature
}

func (c *Controller) supportedRange(feature string) (low, high int16) {
	for _, f := range c.Features {
		if f.Name == feature {
			return f.MinSupportedVersion, f.MaxSupportedVersion
		}
	}
	return 0, 0
}
