package node

import (
	"github.com/ottla-io/ottla/internal/broker/channel"
	"github.com/ottla-io/ottla/internal/broker/lifecycle"
	"github.com/ottla-io/ottla/internal/broker/report"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/controller"
	"github.com/ottla-io/ottla/internal/controller/balancer"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/server"
	"github.com/ottla-io/ottla/internal/uuid"
)

// controllerRole is the part of a node that only a controller has.
type controllerRole struct {
	*Node
	ctrl         *controller.Controller
	registration *lifecycle.ControllerRegistration
	relay        *report.Relay
	balancer     *balancer.Balancer
}

// newControllerRole creates the controller, which gets each committed record before the metadata loader does.
func newControllerRole(n *Node) *controllerRole {
	c := controller.FromNode(n.cfg, n.ensemble.ClusterID)
	if n.cfg.HasRole(config.RoleBroker) {
		c.LocalBroker = n.incarnation
	}
	c.SliceChanges = n.sliceChanges
	c.Conditions = n.conditions
	c.NodeLogin = n.security.LogsInWith
	role := &controllerRole{Node: n, relay: report.NewRelay(n.reportNetwork()), ctrl: controller.New(n.env, c, n.quorum)}
	n.quorum.Register(role.ctrl)
	return role
}

func (n *controllerRole) wireRegistration() {
	ch := n.newChannel("controller-registration", channel.Options{Timeout: n.cfg.Duration("controller.quorum.request.timeout.ms")})
	incarnation := uuid.Draw(n.env.Rand().Read)
	n.registration = lifecycle.NewControllerRegistration(n.env, ch, n.cfg.NodeID, incarnation, n.controllerEndpoints())
	n.registration.UnstableFeatures = n.cfg.Bool("unstable.feature.versions.enable")
}

// bind creates the balancer, and adds the handlers of a controller's requests.
func (n *controllerRole) bind(t *server.Targets) {
	n.balancer = balancer.New(balancer.Options{Env: n.env, Config: n.cfg, Controller: n.ctrl, Conditions: n.conditions})
	t.Controller = n.ctrl
	t.Reports, t.Usage = n.onReport, n.balancer.Usage
}

// onReport handles a broker's report.
func (n *controllerRole) onReport(req *protocol.ReportRequest) *protocol.ReportResponse {
	n.relay.Forward(req)
	return n.ctrl.Report(req)
}

func (n *controllerRole) start() { n.loader.AddPublisher(n.registration, n.balancer) }

// closeHelpers stops all but the controller itself, which stops after the quorum.
func (n *controllerRole) closeHelpers() {
	n.relay.Close()
	n.balancer.Close()
	n.registration.Close(nil)
}
