package node

import (
	"github.com/ottla-io/ottla/internal/mirror"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// newMirrors creates the broker's part in mirroring.
func (n *brokerRole) newMirrors(controller mirror.Controller) *mirror.Service {
	return mirror.New(mirror.Options{
		Env: n.env, Config: n.cfg, ClusterID: n.ensemble.ClusterID, Replicas: n.replicas, Controller: controller,
		Groups: n.groups, PeerDialer: n.brokerDialer(), Listeners: n.security, Conditions: n.conditions, IsStrict: n.isStrict,
		CreateOffsetsTopic: func() { // as the first consumer would
			ctx := &rpc.Context{APIKey: protocol.KeyFindCoordinator, Listener: n.cfg.InterBrokerListener}
			n.broker.FindCoordinator(ctx, &protocol.FindCoordinatorRequest{Key: "ottla-mirror"}, func(*protocol.FindCoordinatorResponse) {})
		},
	})
}
