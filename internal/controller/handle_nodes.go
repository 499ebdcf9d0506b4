package controller

import (
	"errors"

	"github.com/ottla-io/ottla/internal/controller/cluster"
	"github.com/ottla-io/ottla/internal/controller/features"
	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/controller/producerids"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/uuid"
)

// BrokerRegistration handles API key 62, versions 0–4. Version 2 adds log directories (KIP-858),
// version 3 the broker epoch of the last clean shutdown (KIP-966), and version 4 features whose
// minimum level is 0. register_broker.go computes the records.
//
// Errors: NOT_CONTROLLER, INCONSISTENT_CLUSTER_ID, DUPLICATE_BROKER_REGISTRATION,
// INVALID_REGISTRATION (directories, or no metadata.version), UNSUPPORTED_VERSION (features).
func (c *Controller) BrokerRegistration(ctx *rpc.Context, req *protocol.BrokerRegistrationRequest,
	respond func(*protocol.BrokerRegistrationResponse)) {
	register := func(exitedIncarnation uuid.UUID) {
		r := &pendingRegistration{req: req, reportsCleanShutdown: ctx.APIVersion >= 3, exitedIncarnation: exitedIncarnation}
		appendWrite(c, "registerBroker", noTimeout, func() (operation.Result[int64], error) {
			return c.registerBroker(r)
		}, nil, func(epoch int64, err error) {
			resp := protocol.NewBrokerRegistrationResponse()
			if err != nil {
				resp.ErrorCode, _ = operation.CodeAndMessage(err)
				ctx.Explain(err) // the response has no message
				if r.cleanup != nil {
					c.repairLeaders() // the removal of the previous incarnation from its ISRs may have stopped halfway
				}
			} else {
				resp.BrokerEpoch = epoch
			}
			respond(resp)
		})
	}
	c.post("checkPredecessor", func() { c.earlyFencing.CheckPredecessor(ctx, req, register) })
}

// BrokerHeartbeat handles API key 63, versions 0–2. Version 1 adds offline directories (KIP-858),
// and version 2 cordoned directories. heartbeat.go computes the records.
//
// Errors: NOT_CONTROLLER, STALE_BROKER_EPOCH.
func (c *Controller) BrokerHeartbeat(ctx *rpc.Context, req *protocol.BrokerHeartbeatRequest,
	respond func(*protocol.BrokerHeartbeatResponse)) {
	broker := cluster.Incarnation{ID: req.BrokerId, Epoch: req.BrokerEpoch}
	if tracker := c.heartbeats.Load(); tracker != nil {
		tracker.Touch(broker) // the session is extended even if the queue is backed up
	}

	var transition cluster.Transition
	brokerClock := req.Clock()
	isOttla := ctx.IsFromOttla() || !brokerClock.IsZero()
	reportsLogs := protocol.ReportsLogs(ctx.ClientID)
	compute := operation.Sliced(func() (resp *protocol.BrokerHeartbeatResponse, steps operation.Steps, err error) {
		c.state.replication.SetReportsLogs(broker, reportsLogs)
		resp, transition, steps, err = c.processHeartbeat(req)
		return resp, steps, err
	})
	afterAppend := func(lastOffset int64) {
		if transition.To == cluster.ControlledShutdown {
			c.state.cluster.SetControlledShutdownOffset(broker.ID, lastOffset)
		}
	}
	appendWrite(c, "processBrokerHeartbeat", noTimeout, compute, afterAppend,
		func(resp *protocol.BrokerHeartbeatResponse, err error) {
			if err != nil {
				resp = protocol.NewBrokerHeartbeatResponse()
				resp.ErrorCode, _ = operation.CodeAndMessage(err)
			} else {
				c.earlyFencing.OnHeartbeat(ctx, broker)
				if !brokerClock.IsZero() {
					resp.SetClusterTime(c.clocks.Exchange(c.env, c.cfg.NodeID, broker.ID, brokerClock))
				}
				if c.health.looksSick[broker.ID] && isOttla {
					resp.SetSuspect()
				}
				if isOttla && !c.state.configs.KnowsFile(broker.ID) {
					resp.SetWantsFile()
				}
				if !c.cfg.HasAuthorizer && c.state.configs.HasAuthorizer(broker.ID) {
					resp.SetLacksAuthorizer()
				}
			}
			respond(resp)
		})
}

// UnregisterBroker handles API key 64, version 0.
//
// Errors: NOT_CONTROLLER, BROKER_ID_NOT_REGISTERED.
func (c *Controller) UnregisterBroker(ctx *rpc.Context, req *protocol.UnregisterBrokerRequest,
	respond func(*protocol.UnregisterBrokerResponse)) {
	appendWrite(c, "unregisterBroker", noTimeout, operation.Sliced(func() (struct{}, operation.Steps, error) {
		steps, err := c.unregisterBroker(req.BrokerId, ctx.Principal)
		return struct{}{}, steps, err
	}), nil, func(_ struct{}, err error) {
		resp := protocol.NewUnregisterBrokerResponse()
		if err != nil { // as in Kafka, a success has an empty message rather than null
			resp.ErrorCode, resp.ErrorMessage = operation.CodeAndMessage(err)
		}
		respond(resp)
	})
}

// ControllerRegistration handles API key 70, version 0 (KIP-919).
//
// Errors: NOT_CONTROLLER, UNSUPPORTED_VERSION.
func (c *Controller) ControllerRegistration(_ *rpc.Context, req *protocol.ControllerRegistrationRequest,
	respond func(*protocol.ControllerRegistrationResponse)) {
	appendWrite(c, "registerController", noTimeout, func() (operation.Result[struct{}], error) {
		return c.state.cluster.RegisterController(req)
	}, nil, func(_ struct{}, err error) {
		resp := protocol.NewControllerRegistrationResponse()
		resp.ErrorCode, resp.ErrorMessage = operation.CodeAndMessage(err)
		respond(resp)
	})
}

// UnregisterController handles API key 94, version 0.
//
// Errors: NOT_CONTROLLER, INVALID_REQUEST (the active controller), UNSUPPORTED_VERSION,
// CONTROLLER_ID_NOT_REGISTERED.
func (c *Controller) UnregisterController(ctx *rpc.Context, req *protocol.UnregisterControllerRequest,
	respond func(*protocol.UnregisterControllerResponse)) {
	appendWrite(c, "unregisterController", noTimeout, func() (operation.Result[struct{}], error) {
		if req.ControllerId == c.cfg.NodeID {
			return operation.Result[struct{}]{}, operation.Rejectf(kerr.InvalidRequest,
				"controller %d is the active controller; stop it before you unregister it", req.ControllerId)
		}
		return c.state.cluster.UnregisterController(req.ControllerId)
	}, nil, func(_ struct{}, err error) {
		if err == nil {
			c.logger.Info("Unregistered controller", "controller", req.ControllerId, "principal", ctx.Principal)
		}
		resp := protocol.NewUnregisterControllerResponse()
		resp.ErrorCode, resp.ErrorMessage = operation.CodeAndMessage(err)
		respond(resp)
	})
}

// AllocateProducerIds handles API key 67, version 0 (KIP-730).
//
// Errors: NOT_CONTROLLER, STALE_BROKER_EPOCH.
func (c *Controller) AllocateProducerIds(_ *rpc.Context, req *protocol.AllocateProducerIdsRequest,
	respond func(*protocol.AllocateProducerIdsResponse)) {
	appendWrite(c, "allocateProducerIds", noTimeout, func() (operation.Result[int64], error) {
		if err := c.state.cluster.CheckBrokerEpoch(req.BrokerId, req.BrokerEpoch); err != nil {
			return operation.Result[int64]{}, err
		}
		return c.state.producerIDs.Allocate(req.BrokerId, req.BrokerEpoch)
	}, nil, func(firstID int64, err error) {
		resp := protocol.NewAllocateProducerIdsResponse()
		if err != nil {
			resp.ErrorCode, _ = operation.CodeAndMessage(err)
		} else {
			resp.ProducerIdStart, resp.ProducerIdLen = firstID, producerids.BlockSize
		}
		respond(resp)
	})
}

// UpdateFeatures handles API key 57, versions 0–2. Version 1 adds upgrade types and ValidateOnly
// (KIP-778). Version 2 drops the per-feature results.
//
// Errors: NOT_CONTROLLER, INVALID_UPDATE_VERSION (for the first invalid update), REQUEST_TIMED_OUT,
// and UNKNOWN_SERVER_ERROR if kraft.version is raised before every voter has reported its
// directory.
func (c *Controller) UpdateFeatures(ctx *rpc.Context, req *protocol.UpdateFeaturesRequest,
	respond func(*protocol.UpdateFeaturesResponse)) {
	version := ctx.APIVersion
	appendWrite(c, "updateFeatures", noTimeout, func() (operation.Result[struct{}], error) {
		records, err := c.updateFeatures(req, version)
		if req.ValidateOnly {
			records = nil
		}
		return operation.Result[struct{}]{Records: records, Atomic: true}, err
	}, nil, func(_ struct{}, err error) {
		resp := protocol.NewUpdateFeaturesResponse()
		resp.ErrorCode, resp.ErrorMessage = operation.CodeAndMessage(err)
		if err == nil && !req.ValidateOnly {
			for _, u := range req.FeatureUpdates {
				c.logger.Info("Updated feature", "feature", u.Feature, "level", u.MaxVersionLevel, "principal", ctx.Principal)
			}
		}
		if err == nil && version <= 1 {
			for _, u := range req.FeatureUpdates {
				resp.Results = append(resp.Results,
					protocol.UpdateFeaturesResponseUpdatableFeatureResult{Feature: u.Feature})
			}
		}
		respond(resp)
	})
}

func (c *Controller) updateFeatures(req *protocol.UpdateFeaturesRequest, version int16) ([]metadata.Versioned, error) {
	s := c.state
	support := s.cluster.FeatureSupport(c.quorum.Voters().IDs(), c.quorum.KRaftVersion())
	records, err := s.features.Update(req, version, support)
	if err != nil {
		return nil, err
	}
	for _, u := range req.FeatureUpdates {
		if u.Feature == metadata.FeatureELR && u.MaxVersionLevel > 0 && !req.ValidateOnly {
			records = append(s.configs.PrepareForELR(), records...)
		}
	}
	// Raft writes kraft.version and the voter set itself (KIP-853).
	for _, u := range req.FeatureUpdates {
		if u.Feature != metadata.FeatureKRaft || features.UpgradeType(&u, version) != features.Upgrade {
			continue
		}
		if err := c.upgradeKRaftVersion(u.MaxVersionLevel, req.ValidateOnly); err != nil {
			return nil, err
		}
		// Append a no-op after raft's records. The response waits for the no-op to commit, and so
		// for the new level too.
		records = append(records, noOpRecord())
	}
	return records, nil
}

func (c *Controller) upgradeKRaftVersion(level int16, validateOnly bool) error {
	err := c.quorum.UpgradeKRaftVersion(c.activeEpoch, level, validateOnly)
	if upgradeErr, ok := errors.AsType[*raft.UpgradeError](err); ok {
		return operation.Rejectf(upgradeErr.Err, "%s", upgradeErr.Message)
	}
	return err
}

// Endpoint types of DescribeCluster.
const (
	endpointBroker     int8 = 1
	endpointController int8 = 2
)

// allClusterOperations is the bit set of the operations that apply to the cluster resource: CREATE,
// ALTER, DESCRIBE, CLUSTER_ACTION, DESCRIBE_CONFIGS, ALTER_CONFIGS and IDEMPOTENT_WRITE.
const allClusterOperations int32 = 1<<5 | 1<<7 | 1<<8 | 1<<9 | 1<<10 | 1<<11 | 1<<12

// DescribeCluster handles API key 60 on a controller listener, versions 0–2 (KIP-700). Version 1
// adds endpoint types (KIP-919), and version 2 fenced brokers. The response lists the registered
// controllers that have the request's listener.
//
// Errors: UNSUPPORTED_VERSION, UNSUPPORTED_ENDPOINT_TYPE, MISMATCHED_ENDPOINT_TYPE. Version 0 gets
// INVALID_REQUEST instead of the last two.
func (c *Controller) DescribeCluster(ctx *rpc.Context, req *protocol.DescribeClusterRequest,
	respond func(*protocol.DescribeClusterResponse)) {
	appendRead(c, "describeCluster", func(offset int64) (*protocol.DescribeClusterResponse, error) {
		return c.describeCluster(ctx, req, offset)
	}, func(resp *protocol.DescribeClusterResponse, err error) {
		if err != nil {
			resp = protocol.NewDescribeClusterResponse()
			resp.ErrorCode, resp.ErrorMessage = operation.CodeAndMessage(err)
		}
		respond(resp)
	})
}

func (c *Controller) describeCluster(ctx *rpc.Context, req *protocol.DescribeClusterRequest,
	offset int64) (*protocol.DescribeClusterResponse, error) {
	s := c.state
	version := s.features.MetadataVersionAt(offset)
	unsupportedTypeErr, mismatchedTypeErr := kerr.UnsupportedEndpointType, kerr.MismatchedEndpointType
	if ctx.APIVersion == 0 {
		unsupportedTypeErr, mismatchedTypeErr = kerr.InvalidRequest, kerr.InvalidRequest
	}
	switch {
	case version == 0:
		return nil, operation.Rejectf(kerr.UnsupportedVersion,
			"controller %d has not loaded the cluster's metadata yet; retry later", c.cfg.NodeID)
	case !version.ControllerRegistration():
		return nil, operation.Rejectf(kerr.UnsupportedVersion,
			"controllers serve admin clients from metadata.version %s on; connect to a broker instead", metadata.V3_7_IV0)
	case req.EndpointType != endpointBroker && req.EndpointType != endpointController:
		return nil, operation.Rejectf(unsupportedTypeErr,
			"endpoint type %d is unknown; use 1 (brokers) or 2 (controllers)", req.EndpointType)
	case req.EndpointType == endpointBroker:
		return nil, operation.Rejectf(mismatchedTypeErr,
			"this address belongs to a controller, but the client asked for brokers; "+
				"use a broker's address, or bootstrap.controllers")
	}
	resp := protocol.NewDescribeClusterResponse()
	resp.ErrorMessage, resp.EndpointType, resp.ClusterId = nil, endpointController, c.cfg.ClusterID
	if req.IncludeClusterAuthorizedOperations {
		resp.ClusterAuthorizedOperations = allClusterOperations
	}
	leader := c.quorum.LeaderAndEpoch().LeaderID
	for id, controller := range s.cluster.ControllersAt(offset) {
		for _, e := range controller.Endpoints {
			if e.Name == ctx.Listener {
				resp.Brokers = append(resp.Brokers, protocol.DescribeClusterResponseDescribeClusterBroker{
					BrokerId: id, Host: e.Host, Port: int32(e.Port),
				})
				if id == leader {
					resp.ControllerId = id
				}
			}
		}
	}
	return resp, nil
}
