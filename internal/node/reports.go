package node

import (
	"github.com/ottla-io/ottla/internal/broker/channel"
	"github.com/ottla-io/ottla/internal/broker/report"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica/fetcher"
	"github.com/ottla-io/ottla/internal/rpc"
)

func (n *Node) reportNetwork() report.Network {
	return report.Network{Env: n.env, NodeID: n.cfg.NodeID, Quorum: n.quorum, Dialer: n.controllerDialer()}
}

// newReporter creates the part of the broker that tells the controllers about faults.
func (n *brokerRole) newReporter(fetchers *fetcher.Manager) *report.Reporter {
	o := report.Options{
		Network: n.reportNetwork(), BrokerEpoch: n.brokerEpoch, Conditions: n.conditions,
		ReportLogs: n.reportsLogs(), Replicas: n.replicas, Image: n.broker.Image, LogDirs: n.logs.DirectoryIDs(),
		ReportHealth: n.cfg.Bool("ottla.demotion.enable"), Stall: n.logs.Stalls.Reading, SlowCheckpoint: n.logs.Stalls.SlowCheckpoint,
		SilentLeaders: fetchers.SilentLeaders, HeartbeatOverdue: n.broker.Lifecycle().HeartbeatOverdue, OnFullDisks: n.replicasOnFullDisks,
	}
	if n.asController != nil {
		o.Local = n.asController.onReport
	}
	return report.NewReporter(o)
}

func (n *Node) reportsLogs() bool { return n.cfg.Bool("ottla.unclean.recovery.enable") }

// suspicionRelay is a heartbeat channel that tells the reporter whether the broker looks sick. It also
// tells the controller if the broker's previous process was killed.
type suspicionRelay struct {
	channel.Sender
	n *brokerRole
}

func (c suspicionRelay) Send(ctx *rpc.Context, req protocol.Request, version int16, done func(protocol.Response, error)) {
	if r, ok := req.(*protocol.BrokerRegistrationRequest); ok && c.n.cleanShutdownEpoch < 0 && r.PreviousBrokerEpoch >= 0 {
		r.SetCrashed()
	}
	c.Sender.Send(ctx, req, version, func(resp protocol.Response, err error) {
		if r, ok := resp.(*protocol.BrokerHeartbeatResponse); ok && r != nil {
			c.n.reporter.SetSuspect(r.Suspect())
		}
		done(resp, err)
	})
}
