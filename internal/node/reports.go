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
func (n *Node) newReporter(fetchers *fetcher.Manager) *report.Reporter {
	o := report.Options{
		Network: n.reportNetwork(), BrokerEpoch: n.brokerEpoch, Conditions: n.conditions,
		ReportLogs: n.reportsLogs(), Replicas: n.replicas, Image: n.broker.Image, LogDirs: n.logs.DirectoryIDs(),
		ReportHealth: n.cfg.Bool("ottla.demotion.enable"), Stall: n.logs.Stalls.Reading,
		SilentLeaders: fetchers.SilentLeaders, HeartbeatOverdue: n.broker.Lifecycle().HeartbeatOverdue, OnFullDisks: n.replicasOnFullDisks,
	}
	if n.ctrl != nil {
		o.Local = n.onReport
	}
	return report.NewReporter(o)
}

func (n *Node) reportsLogs() bool { return n.cfg.Bool("ottla.unclean.recovery.enable") }

// suspicionRelay is a heartbeat channel that tells the reporter whether the broker looks sick. It also
// tells the controller if the broker's previous process was killed.
type suspicionRelay struct {
	channel.Sender
	n *Node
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

// onReport handles a broker's report on a controller.
func (n *Node) onReport(req *protocol.ReportRequest) *protocol.ReportResponse {
	n.reportRelay.Forward(req)
	return n.ctrl.Report(req)
}

// closeReports stops sending and relaying reports.
func (n *Node) closeReports() {
	if n.reporter != nil {
		n.reporter.Close()
	}
	if n.reportRelay != nil {
		n.reportRelay.Close()
	}
}

// Reporter returns the broker's reporter of faults, or nil without the broker role.
func (n *Node) Reporter() *report.Reporter { return n.reporter }
