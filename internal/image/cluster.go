package image

import (
	"fmt"
	"iter"
	"reflect"
	"slices"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Cluster is Kafka's ClusterImage: the registrations of brokers and controllers.
type Cluster struct {
	brokers     *table[int32, *Broker]
	controllers *table[int32, *Controller]
}

// Endpoint is an advertised listener of a node.
type Endpoint struct {
	Name             string
	Host             string
	Port             uint16
	SecurityProtocol int16
}

// Address returns host:port.
func (e Endpoint) Address() string { return config.HostPort{Host: e.Host, Port: int(e.Port)}.String() }

// FeatureRange is the range of a feature's levels that a node supports.
type FeatureRange struct {
	Name     string
	Min, Max int16
}

// Broker is Kafka's BrokerRegistration. It is immutable.
type Broker struct {
	ID                   int32
	Epoch                int64
	IncarnationID        uuid.UUID
	Endpoints            []Endpoint
	Features             []FeatureRange
	Rack                 *string
	Fenced               bool
	InControlledShutdown bool
	IsMigratingZkBroker  bool // only in logs that a 3.x controller wrote
	Directories          []uuid.UUID
	CordonedDirs         []uuid.UUID // directories that take no new replicas; nil if the broker never reported them
	File                 string      // the value of protocol.BrokerFileTag, which only the controller reads
}

// HasOnlineDirectory reports whether a replica's directory is online. A directory that is not known yet
// counts as online, as does any of a broker that registered before KIP-858.
func (b *Broker) HasOnlineDirectory(dir uuid.UUID) bool {
	return dir != uuid.DirLost && (dir.Reserved() || len(b.Directories) == 0 || slices.Contains(b.Directories, dir))
}

// Controller is Kafka's ControllerRegistration. It is immutable.
type Controller struct {
	ID               int32
	IncarnationID    uuid.UUID
	ZkMigrationReady bool
	Endpoints        []Endpoint
	Features         []FeatureRange
}

// Broker returns a registered broker, fenced or not, or nil.
func (c *Cluster) Broker(id int32) *Broker {
	if c == nil {
		return nil
	}
	b, _ := c.brokers.get(id)
	return b
}

// Brokers iterates over the registered brokers, sorted by id.
func (c *Cluster) Brokers() iter.Seq[*Broker] {
	return func(yield func(*Broker) bool) {
		if c == nil {
			return
		}
		for _, b := range c.brokers.all() {
			if !yield(b) {
				return
			}
		}
	}
}

// Controller returns a registered controller, or nil.
func (c *Cluster) Controller(id int32) *Controller {
	if c == nil {
		return nil
	}
	ctrl, _ := c.controllers.get(id)
	return ctrl
}

// Controllers iterates over the registered controllers, sorted by id.
func (c *Cluster) Controllers() iter.Seq[*Controller] {
	return func(yield func(*Controller) bool) {
		if c == nil {
			return
		}
		for _, ctrl := range c.controllers.all() {
			if !yield(ctrl) {
				return
			}
		}
	}
}

// Endpoint returns the broker's endpoint for a listener, and whether it has one.
func (b *Broker) Endpoint(listener string) (Endpoint, bool) {
	return findEndpoint(b.Endpoints, listener)
}

// BrokerAddress returns a broker's host:port for a listener, or "" if the metadata has none. A fenced broker has one too.
func (c *Cluster) BrokerAddress(id int32, listener string) string {
	if b := c.Broker(id); b != nil {
		if e, ok := b.Endpoint(listener); ok {
			return e.Address()
		}
	}
	return ""
}

// Endpoint returns the controller's endpoint for a listener, and whether it has one.
func (c *Controller) Endpoint(listener string) (Endpoint, bool) {
	return findEndpoint(c.Endpoints, listener)
}

func findEndpoint(all []Endpoint, listener string) (Endpoint, bool) {
	for _, e := range all {
		if e.Name == listener {
			return e, true
		}
	}
	return Endpoint{}, false
}

// clusterDelta holds the changes to the registrations since the base image.
type clusterDelta struct {
	brokers     tableDelta[int32, *Broker]
	controllers tableDelta[int32, *Controller]
}

func newClusterDelta(base *Cluster) *clusterDelta {
	d := &clusterDelta{}
	if base != nil {
		d.brokers.base, d.controllers.base = base.brokers, base.controllers
	}
	return d
}

func (d *clusterDelta) apply() *Cluster {
	return &Cluster{brokers: d.brokers.current(), controllers: d.controllers.current()}
}

// diffAgainst records the changes that turn the base into next.
func (d *clusterDelta) diffAgainst(next *Cluster) {
	if next == nil {
		next = &Cluster{}
	}
	replaceRows(&d.brokers, next.brokers, func(a, b *Broker) bool { return reflect.DeepEqual(a, b) })
	replaceRows(&d.controllers, next.controllers, func(a, b *Controller) bool { return reflect.DeepEqual(a, b) })
}

func (d *clusterDelta) registerBroker(r *metadata.RegisterBrokerRecord) {
	b := &Broker{
		ID: r.BrokerId, Epoch: r.BrokerEpoch, IncarnationID: r.IncarnationId, Rack: r.Rack, Fenced: r.Fenced,
		InControlledShutdown: r.InControlledShutdown, IsMigratingZkBroker: r.IsMigratingZkBroker,
		Directories: nilIfEmpty(r.LogDirs), CordonedDirs: r.CordonedLogDirs, File: protocol.BrokerFileIn(r.UnknownTags),
	}
	for _, e := range r.EndPoints {
		b.Endpoints = append(b.Endpoints, Endpoint{e.Name, e.Host, e.Port, e.SecurityProtocol})
	}
	for _, f := range r.Features {
		b.Features = append(b.Features, FeatureRange{f.Name, f.MinSupportedVersion, f.MaxSupportedVersion})
	}
	putRow(&d.brokers, b.ID, b)
}

func nilIfEmpty[T any](s []T) []T {
	if len(s) == 0 {
		return nil
	}
	return s
}

// changeBroker applies change to a copy of a registration. As in Kafka, a record with another
// broker epoch is an error.
func (d *clusterDelta) changeBroker(id int32, epoch int64, change func(*Broker)) error {
	old, ok := d.brokers.get(id)
	if !ok {
		return fmt.Errorf("the image has no broker %d", id)
	}
	if old.Epoch != epoch {
		return fmt.Errorf("broker %d is registered with epoch %d, not %d", id, old.Epoch, epoch)
	}
	b := *old
	change(&b)
	putRow(&d.brokers, id, &b)
	return nil
}

// replayRegistrationChange applies a change to a broker. In the record's Fenced and
// InControlledShutdown fields, 0 means unchanged and 1 means set. Fenced may also be -1, which
// unfences the broker.
func (d *clusterDelta) replayRegistrationChange(r *metadata.BrokerRegistrationChangeRecord) error {
	if r.Fenced < -1 || r.Fenced > 1 || r.InControlledShutdown < 0 || r.InControlledShutdown > 1 {
		return fmt.Errorf("broker %d: fenced=%d or inControlledShutdown=%d is out of range",
			r.BrokerId, r.Fenced, r.InControlledShutdown)
	}
	return d.changeBroker(r.BrokerId, r.BrokerEpoch, func(b *Broker) {
		if r.Fenced != 0 {
			b.Fenced = r.Fenced > 0
		}
		if r.InControlledShutdown != 0 {
			b.InControlledShutdown = true
		}
		if len(r.LogDirs) > 0 {
			b.Directories = r.LogDirs
		}
		if r.CordonedLogDirs != nil {
			b.CordonedDirs = r.CordonedLogDirs
		}
	})
}

func (d *clusterDelta) unregisterBroker(r *metadata.UnregisterBrokerRecord) error {
	if !deleteRow(&d.brokers, r.BrokerId) {
		return fmt.Errorf("the image has no broker %d", r.BrokerId)
	}
	return nil
}

func (d *clusterDelta) registerController(r *metadata.RegisterControllerRecord) {
	c := &Controller{ID: r.ControllerId, IncarnationID: r.IncarnationId, ZkMigrationReady: r.ZkMigrationReady}
	for _, e := range r.EndPoints {
		c.Endpoints = append(c.Endpoints, Endpoint{e.Name, e.Host, e.Port, e.SecurityProtocol})
	}
	for _, f := range r.Features {
		c.Features = append(c.Features, FeatureRange{f.Name, f.MinSupportedVersion, f.MaxSupportedVersion})
	}
	putRow(&d.controllers, c.ID, c)
}

func (d *clusterDelta) unregisterController(r *metadata.UnregisterControllerRecord) error {
	if !deleteRow(&d.controllers, r.ControllerId) {
		return fmt.Errorf("controller %d is not registered", r.ControllerId)
	}
	return nil
}
