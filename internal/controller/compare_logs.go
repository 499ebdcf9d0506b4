package controller

import (
	"fmt"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/controller/cluster"
	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/controller/replication"
	"github.com/ottla-io/ottla/internal/protocol"
)

// When a partition has no replica that is known to be complete, the controller waits for the brokers
// to report their logs, and elects the most complete one (replication/compare_logs.go). This file
// takes the reports in, repeats the waiting elections, and tells the operator about the wait.

const (
	// waitingElectionsInterval is how often the waiting elections are repeated, so that they notice
	// their timeout. A report or an unfenced broker repeats them at once.
	waitingElectionsInterval = time.Second
	// awaitedAfter is how long an election waits before the controller warns. Brokers that start
	// together after an outage report within a few seconds of each other.
	awaitedAfter = 10 * time.Second
	// uncleanRetryDelay is the pause before a requested unclean election looks for reports again.
	uncleanRetryDelay = 20 * time.Millisecond
)

// addLogReports stores the logs that a broker has reported, and elects the leaders that they decide.
func (c *Controller) addLogReports(broker cluster.Incarnation, logs []protocol.ReportedLog) {
	for chunk := range slices.Chunk(logs, operation.DefaultSliceChanges) {
		appendWrite(c, "addLogReports", noTimeout, func() (operation.Result[struct{}], error) {
			return operation.Result[struct{}]{Records: c.state.replication.AddLogReports(broker, chunk)}, nil
		}, nil, func(struct{}, error) {})
	}
}

func (c *Controller) newWaitingElectionsTask() *onDemandTask {
	return &onDemandTask{
		name: "repeatWaitingElections", interval: waitingElectionsInterval,
		isNeeded: func() bool { return c.state.replication.IsAwaitingReports() || c.awaitsReplicas },
		plan: func() operation.Steps {
			return operation.Steps{
				c.state.replication.ElectForLeaderless(replication.NoBroker, new(replication.Summary)),
				operation.Do(c.showAwaitedReplicas),
			}
		},
	}
}

// showAwaitedReplicas keeps one condition for all partitions that wait, and logs its start and end.
func (c *Controller) showAwaitedReplicas() {
	partitions, brokers := c.state.replication.AwaitedReplicas(awaitedAfter)
	switch {
	case partitions > 0:
		c.cfg.Conditions.Raise(condition.AwaitingReplicas, condition.Subject{},
			fmt.Sprintf("%d partitions wait for the logs of brokers %v", partitions, brokers))
		if !c.awaitsReplicas {
			c.logger.Warn("Partitions have no leader until their logs can be compared; start the missing brokers, "+
				"or request an unclean election", "count", partitions, "brokers", brokers, "timeout", c.cfg.ReportTimeout)
		}
	case c.awaitsReplicas:
		c.cfg.Conditions.ClearKind(condition.AwaitingReplicas)
		c.logger.Info("No partition waits for the logs of other brokers any more")
	}
	c.awaitsReplicas = partitions > 0
}
