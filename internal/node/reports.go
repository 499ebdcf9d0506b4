package node

import (
	"github.com/ottla-io/ottla/internal/broker/report"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica/fetcher"
)

func (n *Node) reportNetwork() report.Network {
	return report.Network{Env: n.env, NodeID: n.cfg.NodeID, Quorum: n.quorum, Dialer: n.controllerDialer()}
}

// newReporter creates the part of the broker that tells the controllers about faults.
func (n *Node) newReporter(fetchers *fetcher.Manager) *report.Reporter {
	o := report.Options{
		Network: n.reportNetwork(), BrokerEpoch: n.brokerEpoch, Conditions: n.conditions,
		ReportLogs: n.reportsLogs(), Replicas: n.replicas, LogDirs: n.logs.DirectoryIDs(),
		ReportHealth: n.cfg.Bool("ottla.demotion.enable"), Stall: n.logs.Stalls.Reading,
		SilentLeaders: fetchers.SilentLeaders, HeartbeatOverdue: n.broker.HeartbeatOverdue, OnFullDisks: n.replicasOnFullDisks,
	}
	if n.ctrl != nil {
		o.Local = n.onReport
	}
	return report.NewReporter(o)
}

func (n *Node) reportsLogs() bool { return n.cfg.Bool("ottla.unclean.recovery.enable") }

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
