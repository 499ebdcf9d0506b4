package controller

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/controller/cluster"
	"github.com/ottla-io/ottla/internal/controller/configs"
	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/controller/replication"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
)

// pendingRegistration is a BrokerRegistration request in progress. Before a new incarnation is
// registered, the previous one is removed from the ISRs. In a large cluster this cleanup takes
// several events, called slices.
type pendingRegistration struct {
	req *protocol.BrokerRegistrationRequest
	// reportsCleanShutdown is set if the request's version has PreviousBrokerEpoch.
	reportsCleanShutdown bool
	// exitedIncarnation is the id of the broker's previous incarnation if that is proven to have
	// exited, and zero otherwise.
	exitedIncarnation uuid.UUID

	cleanup operation.Step // nil until the cleanup begins
	changes replication.Summary
	reason  string // why the broker registers, for the log message
}

// registerBroker computes one slice of a registration. The response is the broker epoch.
func (c *Controller) registerBroker(r *pendingRegistration) (operation.Result[int64], error) {
	id := r.req.BrokerId
	if r.cleanup == nil && c.state.cluster.IsBusy(id) {
		return operation.Result[int64]{More: true}, nil // wait for the other operation
	}
	result, err := c.registrationSlice(r)
	if r.cleanup != nil && !result.More {
		c.state.cluster.EndOperation(id)
	}
	return result, err
}

// registrationSlice continues the cleanup, and adds the registration record once the cleanup is
// done. It validates the request again for each slice, because other events run in between.
func (c *Controller) registrationSlice(r *pendingRegistration) (operation.Result[int64], error) {
	brokers, req := c.state.cluster, r.req
	previous := brokers.Broker(req.BrokerId)

	// Once the cleanup has begun, a late heartbeat of the previous incarnation must not abort it.
	provenExited := previous != nil && r.exitedIncarnation != uuid.Zero && r.exitedIncarnation == previous.IncarnationID
	mayReplace := r.cleanup != nil || provenExited
	if err := cmp.Or(brokers.ValidateRegistration(req, c.quorum.KRaftVersion(), mayReplace), c.checkEnforcesMirrors(req)); err != nil {
		c.logRejectedRegistration(req, err)
		return operation.Result[int64]{}, err
	}

	if r.cleanup == nil && provenExited && r.hasCompleteLogs(previous) && c.earlyFencing.HoldBack(previous) {
		return operation.Result[int64]{}, operation.Rejectf(kerr.DuplicateBrokerRegistration,
			"broker %d keeps its place in the ISRs until the silent brokers have returned or are fenced", req.BrokerId)
	}

	isNew := previous == nil || previous.IncarnationID != req.IncarnationId
	if pins := c.pinInherited(req, !isNew); len(pins) > 0 {
		return operation.Result[int64]{Records: pins, More: true}, nil
	}

	var records []metadata.Versioned
	if isNew {
		if r.cleanup == nil {
			c.beginCleanup(r, previous)
		}
		if done := r.cleanup(&records); !done {
			return operation.Result[int64]{Records: records, More: true}, nil
		}
	}
	record, epoch := brokers.RegisterBrokerRecord(req, c.nextOffset)
	records = append(records, record)
	if previous == nil && !c.state.replication.HasTopics() {
		records = append(records, c.adoptMinISR(req)...)
	}
	if isNew {
		c.recentStarts.note(req.BrokerId, c.env.Monotonic())
		c.logger.Info("Registered broker",
			r.changes.Attrs("broker", req.BrokerId, "brokerEpoch", epoch, "reason", r.reason)...)
	}
	return operation.Result[int64]{Records: records, Response: epoch}, nil
}

// pinInherited protects topics against a broker's new file. Its records precede the registration, and the broker
// deletes nothing before it has replayed that.
func (c *Controller) pinInherited(req *protocol.BrokerRegistrationRequest, isRunning bool) []metadata.Versioned {
	limit := min(c.state.replication.SliceChanges, c.cfg.Limit.Records())
	pins := c.state.configs.PinInherited(req.BrokerId, protocol.BrokerFileIn(req.UnknownTags), isRunning, c.state.replication.TopicNames(), limit)
	if len(pins) > 0 {
		c.logger.Warn("Gave protected topics their inherited settings as their own, because a broker's new file would delete their records; "+
			"to shorten such a topic, take it out of ottla.topic.protected.regex and change its setting",
			"broker", req.BrokerId, "count", len(pins), "firstTopic", pins[0].Record.(*metadata.ConfigRecord).ResourceName,
			"firstSetting", configs.Describe(pins[:1])[0])
	}
	return pins
}

// adoptMinISR lets the min.insync.replicas in a broker's file count in a new cluster.
func (c *Controller) adoptMinISR(req *protocol.BrokerRegistrationRequest) []metadata.Versioned {
	records := c.state.configs.AdoptMinISR(protocol.BrokerFileIn(req.UnknownTags))
	if len(records) > 0 {
		c.logger.Info("Changed settings", "resource", "all brokers", "settings", configs.Describe(records)[0],
			"reason", fmt.Sprintf("the file of broker %d says so, and this controller's file says nothing", req.BrokerId))
	}
	return records
}

// hasCompleteLogs reports whether the broker has all records of its previous incarnation, which is nil
// for a new broker. It then names that incarnation's epoch, as after a clean shutdown (KIP-966).
func (r *pendingRegistration) hasCompleteLogs(previous *cluster.Broker) bool {
	return r.reportsCleanShutdown && previous != nil && previous.Epoch == r.req.PreviousBrokerEpoch
}

// beginCleanup starts removing the previous incarnation, which is nil for a new broker.
func (c *Controller) beginCleanup(r *pendingRegistration, previous *cluster.Broker) {
	clean := r.hasCompleteLogs(previous)
	switch {
	case previous == nil:
		r.reason = "first start"
	case clean:
		r.reason = "restart with complete logs"
	default:
		r.reason = "restart after an unclean shutdown"
	}
	if previous != nil && (r.req.HasCrashed() || (r.reportsCleanShutdown && !clean)) {
		c.cfg.Conditions.Refuse(uncleanRestart(r.req, previous))
	}
	c.state.cluster.BeginOperation(r.req.BrokerId, leavesISRs)
	r.cleanup = c.state.replication.RemovePreviousIncarnation(r.req.BrokerId, clean, &r.changes)
}

func uncleanRestart(req *protocol.BrokerRegistrationRequest, previous *cluster.Broker) condition.Refusal {
	restart := condition.Refusal{Case: condition.Case{Reason: condition.UncleanRestart, Address: fmt.Sprint(req.BrokerId)}}
	keepsDirectory := slices.ContainsFunc(req.LogDirs, func(id uuid.UUID) bool { return slices.Contains(previous.Dirs, id) })
	if len(previous.Dirs) > 0 && !keepsDirectory {
		restart.Detail = condition.OnNewDirectories
	}
	return restart
}

// registrationRejection identifies a logged rejection, so that the broker's retries are not logged
// again.
type registrationRejection struct {
	incarnationID uuid.UUID
	errorCode     int16
}

// logRejectedRegistration logs why a registration was rejected, because the response has only an
// error code and no message.
func (c *Controller) logRejectedRegistration(req *protocol.BrokerRegistrationRequest, err error) {
	rejection := registrationRejection{req.IncarnationId, kerr.Code(err)}
	if rejection == c.lastRejection {
		return
	}
	c.lastRejection = rejection
	level := slog.LevelWarn
	if errors.Is(err, kerr.DuplicateBrokerRegistration) {
		level = slog.LevelInfo // expected when a broker restarts soon after a crash
	}
	c.logger.Log(context.Background(), level, "Rejected broker registration", "broker", req.BrokerId, "error", err)
}

// unregisterBroker returns the steps that remove a broker. The partitions change first and the
// registration last, so that an interrupted removal can be repeated.
func (c *Controller) unregisterBroker(id int32, principal string) (operation.Steps, error) {
	broker := c.state.cluster.Broker(id)
	switch {
	case broker == nil:
		return nil, operation.Rejectf(kerr.BrokerIdNotRegistered, "broker %d has no registration", id)
	case c.state.cluster.IsBusy(id):
		return nil, operation.ErrBusy
	}

	var changes replication.Summary
	return c.withBrokerBusy(id, leavesISRs, operation.Steps{
		c.state.replication.RemoveUnregistered(id, &changes),
		func(records *[]metadata.Versioned) bool { // a later broker with this id is a new one
			*records = append(*records, c.state.configs.Uncordon(id)...)
			return true
		},
		c.state.cluster.Unregister(broker.Incarnation()),
		operation.Do(func() { c.logger.Info("Unregistered broker", changes.Attrs("broker", id, "principal", principal)...) }),
	}), nil
}
