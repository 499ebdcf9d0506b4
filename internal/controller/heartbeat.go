package controller

import (
	"github.com/ottla-io/ottla/internal/controller/cluster"
	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/controller/replication"
	"github.com/ottla-io/ottla/internal/logging/logattr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
)

// processHeartbeat computes the response to a heartbeat (Kafka's processBrokerHeartbeat). It also
// returns the steps that produce the records, which must be committed before the response is sent.
// Most heartbeats change nothing and have no steps.
func (c *Controller) processHeartbeat(
	req *protocol.BrokerHeartbeatRequest,
) (*protocol.BrokerHeartbeatResponse, cluster.Transition, operation.Steps, error) {
	s, id := c.state, req.BrokerId

	// Move the broker through its state machine.
	resp, transition, err := s.cluster.Heartbeat(req, s.replication.LeadsPartitions(id))
	if err != nil || transition.Postponed {
		return resp, transition, nil, err
	}

	// Turn a change of state into records.
	var steps operation.Steps
	changed := transition.From != transition.To
	if changed {
		switch transition.To {
		case cluster.Unfenced:
			steps = c.unfenceBroker(id)
		case cluster.Fenced:
			steps = c.fenceBroker(id, "the broker asked to be fenced")
		case cluster.ControlledShutdown:
			steps = c.beginControlledShutdown(id)
		case cluster.ShutdownNow:
			steps = c.fenceBroker(id, cleanShutdownReason)
		}
	}

	// Apply the broker's report on its log directories.
	version := s.features.MetadataVersion()
	if version.DirectoryAssignment() && len(req.OfflineLogDirs) > 0 {
		steps = append(steps, c.failDirs(id, req.OfflineLogDirs)...)
	}
	if version.CordonedLogDirs() && req.CordonedLogDirs != nil &&
		s.cluster.Broker(id).CordonedDirsDiffer(req.CordonedLogDirs) {
		steps = append(steps, s.cluster.SetCordonedDirs(id, req.CordonedLogDirs))
	}

	if len(steps) > 0 {
		leaving := changed && transition.To != cluster.Unfenced
		steps = c.withBrokerBusy(id, leaving, steps)
	}
	return resp, transition, steps, nil
}

// unfenceBroker changes the registration first, and then lets the broker lead offline partitions.
// The broker rejoins the ISRs of other partitions later, when their leaders send AlterPartition.
func (c *Controller) unfenceBroker(id int32) operation.Steps {
	var changes replication.Summary
	steps := operation.Steps{c.state.cluster.Unfence(id)}
	if c.state.replication.HasLeaderlessPartitions() {
		steps = append(steps, c.state.replication.ElectForLeaderless(id, &changes))
	}
	return append(steps, operation.Do(func() {
		c.logger.Info("Unfenced broker", changes.Attrs("broker", id, "reason", "caught up with the metadata log")...)
	}))
}

// cleanShutdownReason is the reason for the only fencing that an operator intends.
const cleanShutdownReason = "clean shutdown"

// fenceBroker changes the partitions first and the registration last. If a failover interrupts the
// operation, the broker is therefore still unfenced, and the next active controller fences it
// again.
func (c *Controller) fenceBroker(id int32, reason string) operation.Steps {
	var changes replication.Summary
	return operation.Steps{
		c.state.replication.RemoveFromISRs(id, &changes),
		c.state.cluster.Fence(id),
		operation.Do(func() {
			c.logger.Info("Fenced broker", changes.Attrs("broker", id, "reason", reason)...)
			if offline := changes.Leaderless; len(offline) > 0 && reason != cleanShutdownReason {
				c.logger.Warn("Partitions are offline because no other replica can lead them; bring the broker back",
					"broker", id, "count", len(offline), "partitions", logattr.List(offline))
			}
		}),
	}
}

// beginControlledShutdown changes the registration first, which keeps the broker out of elections
// and ISRs (KIP-841), and then moves its leaderships. The broker stays unfenced until the other
// brokers have seen the new leaders.
func (c *Controller) beginControlledShutdown(id int32) operation.Steps {
	var changes replication.Summary
	var steps operation.Steps
	if !c.state.cluster.Broker(id).InControlledShutdown {
		steps = append(steps, c.state.cluster.EnterControlledShutdown(id))
	}
	return append(steps,
		c.state.replication.RemoveFromISRs(id, &changes),
		operation.Do(func() { c.logger.Info("Began controlled shutdown of broker", changes.Attrs("broker", id)...) }),
	)
}

// failDirs takes the replicas in newly failed directories out of their ISRs, and then removes the
// directories from the registration (KIP-858).
func (c *Controller) failDirs(id int32, offline []uuid.UUID) operation.Steps {
	failed, unregisterDirs := c.state.cluster.FailDirs(id, offline)
	if len(failed) == 0 {
		return nil
	}

	var changes replication.Summary
	return operation.Steps{
		c.state.replication.RemoveFromFailedDirs(id, failed, &changes),
		unregisterDirs,
		operation.Do(func() {
			c.logger.Warn("Broker reported failed log directories; repair or replace the disk and restart the broker",
				changes.Attrs("broker", id, "dirIds", logattr.List(failed))...)
		}),
	}
}

// fenceStaleBroker is the periodic task that fences a broker whose process has exited or whose
// session has expired. It fences one broker per run, so that the next fencing sees the new ISRs.
// again is set if the task should run again soon, because more brokers may need fencing.
func (c *Controller) fenceStaleBroker() (steps operation.Steps, again bool) {
	broker := c.earlyFencing.NextExited()
	reason := "its process has exited: the heartbeat connection closed and its listeners refuse connections"
	if broker == nil {
		expired, ok := c.state.cluster.TakeExpiredSession()
		if !ok {
			return nil, false
		}
		if expired == nil || expired.Fenced && c.earlyFencing.HasExited(expired) {
			return nil, true // the incarnation was replaced, unregistered or fenced early
		}
		broker, reason = expired, "no heartbeat for "+c.cfg.SessionTimeout.String()
	}
	c.state.cluster.MarkFenced(broker.ID)
	return c.withBrokerBusy(broker.ID, leavesISRs, c.fenceBroker(broker.ID, reason)), true
}

// leavesISRs is the leaving argument for an operation that removes a broker from its ISRs.
const leavesISRs = true

// withBrokerBusy marks a broker as busy now, and adds a last step that clears the mark. Heartbeats
// and other operations cannot change a busy broker. If leaving is set, the broker also may not lead
// or join an ISR in the meantime.
func (c *Controller) withBrokerBusy(id int32, leaving bool, steps operation.Steps) operation.Steps {
	brokers := c.state.cluster
	brokers.BeginOperation(id, leaving)
	return append(steps, operation.Do(func() { brokers.EndOperation(id) }))
}
