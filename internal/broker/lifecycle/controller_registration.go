package lifecycle

import (
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/broker/channel"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/uuid"
)

// ControllerRegistration keeps a controller registered with the active controller (KIP-919; Kafka's
// ControllerRegistrationManager). It sends its request until the metadata log has a
// RegisterControllerRecord of this incarnation. It is an image.Publisher with its own queue.
type ControllerRegistration struct {
	// UnstableFeatures is unstable.feature.versions.enable. Set it before the first image.
	UnstableFeatures bool

	env         env.Env
	queue       env.Queue
	channel     channel.Sender
	id          int32
	incarnation uuid.UUID
	endpoints   []image.Endpoint

	// Only functions that run on the queue access the fields below.
	img                 *image.Image
	registered          bool // the image has the registration of this incarnation
	inFlight            bool
	consecutiveFailures int
	accepted            bool // the active controller has accepted this incarnation before
	paused              bool // no registration is sent until replacedBackoff has passed
}

// replacedBackoff is how long a controller waits before it registers again after another process
// has replaced its registration. Without the pause, two processes with one node id would flood the
// metadata log by replacing each other's registration.
const replacedBackoff = 5 * time.Second

// NewControllerRegistration returns the publisher that registers controller id with the endpoints
// of its controller listeners.
func NewControllerRegistration(
	e env.Env, ch channel.Sender, id int32, incarnation uuid.UUID, endpoints []image.Endpoint,
) *ControllerRegistration {
	return &ControllerRegistration{
		env: e, queue: e.NewQueue("controller-registration"), channel: ch,
		id: id, incarnation: incarnation, endpoints: endpoints, img: image.Empty,
	}
}

// Name implements image.Publisher.
func (c *ControllerRegistration) Name() string { return "controller registration" }

// OnControllerChange does nothing: the channel finds the controller.
func (c *ControllerRegistration) OnControllerChange(raft.LeaderAndEpoch) {}

// OnMetadataUpdate registers again if needed, after a change of this controller's registration or
// of the metadata.version.
func (c *ControllerRegistration) OnMetadataUpdate(d *image.Delta, img *image.Image, _ image.Manifest) {
	registrationChanged := slices.Contains(d.Controllers(), c.id)
	if !registrationChanged && !d.MetadataVersionChanged() {
		return
	}
	c.queue.Post("metadata update", func() {
		c.img = img
		if registrationChanged {
			c.updateRegistered()
		}
		c.maybeRegister()
	})
}

// Close stops registering and then calls done.
func (c *ControllerRegistration) Close(done func()) { c.queue.Close(done) }

// updateRegistered sets c.registered from the registration that the image has for this node id.
func (c *ControllerRegistration) updateRegistered() {
	switch r := c.img.Cluster.Controller(c.id); {
	case r == nil:
		c.env.Logger().Info("This controller was unregistered; registering again", "controller", c.id)
		c.registered = false
	case r.IncarnationID != c.incarnation:
		c.env.Logger().Debug("Found another incarnation's registration", "controller", c.id, "incarnation", r.IncarnationID)
		c.pauseIfReplaced(r.IncarnationID)
		c.registered = false
	default:
		c.env.Logger().Debug("Controller registration is committed", "controller", c.id)
		c.registered = true
	}
}

// pauseIfReplaced delays the next registration if the other incarnation may have replaced this one.
// If this incarnation has never been accepted, the other one is just the previous run, and there is
// no delay.
func (c *ControllerRegistration) pauseIfReplaced(other uuid.UUID) {
	if c.paused || !c.accepted && !c.registered {
		return
	}
	if c.registered {
		c.env.Logger().Warn("Another process has registered with this controller's node.id; stop the one that runs on a copied volume, or give it its own node.id",
			"controller", c.id, "incarnation", other)
	}
	c.paused = true
	c.queue.After(replacedBackoff, "register again", func() {
		c.paused = false
		c.maybeRegister()
	})
}

func (c *ControllerRegistration) maybeRegister() {
	if c.registered || c.paused || c.inFlight || !c.img.Features.MetadataVersion().ControllerRegistration() {
		return
	}
	req := protocol.NewControllerRegistrationRequest()
	req.ControllerId, req.IncarnationId = c.id, c.incarnation
	for _, e := range c.endpoints {
		req.Listeners = append(req.Listeners, protocol.ControllerRegistrationRequestListener{
			Name: e.Name, Host: e.Host, Port: e.Port, SecurityProtocol: e.SecurityProtocol,
		})
	}
	for _, f := range metadata.Supported(c.UnstableFeatures) {
		req.Features = append(req.Features, protocol.ControllerRegistrationRequestFeature{
			Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max,
		})
	}
	c.inFlight = true
	c.channel.Send(nil, req, 0, func(resp protocol.Response, err error) {
		c.queue.Post("registration response", func() { c.handleResponse(resp, err) })
	})
}

func (c *ControllerRegistration) handleResponse(resp protocol.Response, err error) {
	c.inFlight = false
	r, _ := resp.(*protocol.ControllerRegistrationResponse)
	if err == nil && r != nil && r.ErrorCode == kerr.None {
		c.consecutiveFailures, c.accepted = 0, true
		c.env.Logger().Debug("Controller registration was accepted", "controller", c.id)
		return
	}
	if r != nil {
		err = kerr.FromCode(r.ErrorCode)
	}
	if c.consecutiveFailures == 0 {
		c.env.Logger().Info("Controller is not registered yet; retrying", "controller", c.id, "error", err)
	}
	delay := min(minBackoff<<min(c.consecutiveFailures, 16), 10*time.Second)
	c.consecutiveFailures++
	c.queue.After(delay, "register again", c.maybeRegister)
}
