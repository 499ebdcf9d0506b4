package controller

import (
	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/controller/cluster"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

// Report handles Ottla's own API for a broker's report on its logs or on its health. It responds
// without waiting for the controller's queue, so that a busy controller does not look unreachable.
//
// Errors: NOT_CONTROLLER.
func (c *Controller) Report(req *protocol.ReportRequest) *protocol.ReportResponse {
	if !c.Active() {
		return &protocol.ReportResponse{ErrorCode: kerr.NotController.Code}
	}
	broker := cluster.Incarnation{ID: req.BrokerID, Epoch: req.BrokerEpoch}
	if len(req.Logs) > 0 {
		c.addLogReports(broker, req.Logs)
	} else {
		c.addHealthReport(broker, req.Health)
	}
	return &protocol.ReportResponse{Demoted: c.health.verdicts()[broker.ID].Reason, Wanted: c.health.wantedFrom(broker.ID)}
}

// forgetReports drops everything that a resigning controller has learned from reports.
func (c *Controller) forgetReports() {
	c.state.replication.Deactivate()
	c.awaitsReplicas = false
	c.cfg.Conditions.ClearKind(condition.AwaitingReplicas)
	c.health.judge.Reset()
	c.health.isWatching, c.health.looksSick = false, nil
	c.showVerdicts(nil)
	c.showKept(nil)
}
