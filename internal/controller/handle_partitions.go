package controller

import (
	"errors"

	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/controller/replication"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// AlterPartition handles API key 56, versions 2–3. Version 2 uses topic ids, and version 3 adds the
// broker epochs of the ISR (KIP-903).
//
// Request errors: NOT_CONTROLLER, STALE_BROKER_EPOCH. Partition errors, in the order of their
// checks: UNKNOWN_TOPIC_ID, UNKNOWN_TOPIC_OR_PARTITION, NOT_CONTROLLER, FENCED_LEADER_EPOCH,
// INVALID_REQUEST (not the leader), INVALID_UPDATE_VERSION, INVALID_REQUEST (a malformed ISR),
// INELIGIBLE_REPLICA. NEW_LEADER_ELECTED is not a failure: the change was applied, and it completed
// a reassignment that replaced the leader.
func (c *Controller) AlterPartition(ctx *rpc.Context, req *protocol.AlterPartitionRequest,
	respond func(*protocol.AlterPartitionResponse)) {
	version := ctx.APIVersion
	appendWrite(c, "alterPartition", noTimeout, func() (operation.Result[*protocol.AlterPartitionResponse], error) {
		return c.state.replication.AlterPartition(req, version)
	}, nil, func(resp *protocol.AlterPartitionResponse, err error) {
		if err != nil {
			resp = protocol.NewAlterPartitionResponse()
			resp.ErrorCode, _ = operation.CodeAndMessage(err)
		}
		respond(resp)
	})
}

// ElectLeaders handles API key 43, versions 0–2. Version 1 adds unclean elections (KIP-460).
//
// Request errors: NOT_CONTROLLER, REQUEST_TIMED_OUT, INVALID_REQUEST, POLICY_VIOLATION. Partition
// errors: UNKNOWN_TOPIC_OR_PARTITION, ELECTION_NOT_NEEDED, PREFERRED_LEADER_NOT_AVAILABLE,
// ELIGIBLE_LEADERS_NOT_AVAILABLE.
func (c *Controller) ElectLeaders(ctx *rpc.Context, req *protocol.ElectLeadersRequest,
	respond func(*protocol.ElectLeadersResponse)) {
	appendWrite(c, "electLeaders", requestTimeout(req.TimeoutMs),
		func() (operation.Result[*protocol.ElectLeadersResponse], error) {
			result, err := c.state.replication.ElectLeaders(req, ctx.Principal)
			if errors.Is(err, replication.ErrAwaitingReports) {
				return result, nil // without a response
			}
			return result, err
		}, nil, func(resp *protocol.ElectLeadersResponse, err error) {
			if resp == nil && err == nil { // an unclean election waits a moment for the reports of the logs
				c.queue.After(uncleanRetryDelay, "electLeaders", func() { c.ElectLeaders(ctx, req, respond) })
				return
			}
			if err != nil {
				resp = protocol.NewElectLeadersResponse()
				code, message := operation.CodeAndMessage(err)
				resp.ErrorCode = code
				for _, t := range req.TopicPartitions {
					r := protocol.ElectLeadersResponseReplicaElectionResult{Topic: t.Topic}
					for _, id := range t.Partitions {
						r.PartitionResult = append(r.PartitionResult, protocol.ElectLeadersResponsePartitionResult{
							PartitionId: id, ErrorCode: code, ErrorMessage: message,
						})
					}
					resp.ReplicaElectionResults = append(resp.ReplicaElectionResults, r)
				}
			}
			respond(resp)
		})
}

// AssignReplicasToDirs handles API key 73, version 0 (KIP-858).
//
// Request errors: NOT_CONTROLLER, UNSUPPORTED_VERSION, STALE_BROKER_EPOCH. Partition errors:
// UNKNOWN_TOPIC_ID, UNKNOWN_TOPIC_OR_PARTITION, NOT_LEADER_OR_FOLLOWER.
func (c *Controller) AssignReplicasToDirs(_ *rpc.Context, req *protocol.AssignReplicasToDirsRequest,
	respond func(*protocol.AssignReplicasToDirsResponse)) {
	appendWrite(c, "assignReplicasToDirs", noTimeout, func() (operation.Result[*protocol.AssignReplicasToDirsResponse], error) {
		return c.state.replication.AssignReplicasToDirs(req)
	}, nil, func(resp *protocol.AssignReplicasToDirsResponse, err error) {
		if err != nil {
			resp = protocol.NewAssignReplicasToDirsResponse()
			resp.ErrorCode, _ = operation.CodeAndMessage(err)
		}
		respond(resp)
	})
}

// AlterPartitionReassignments handles API key 45, versions 0–1 (KIP-455). Version 1 can forbid a
// change of the replication factor (KIP-860). The response means that the reassignments have
// started.
//
// Request errors: NOT_CONTROLLER, REQUEST_TIMED_OUT, POLICY_VIOLATION. Partition errors:
// UNKNOWN_TOPIC_OR_PARTITION, INVALID_REPLICA_ASSIGNMENT, INVALID_REPLICATION_FACTOR,
// NO_REASSIGNMENT_IN_PROGRESS.
func (c *Controller) AlterPartitionReassignments(ctx *rpc.Context, req *protocol.AlterPartitionReassignmentsRequest,
	respond func(*protocol.AlterPartitionReassignmentsResponse)) {
	compute := func() (operation.Result[*protocol.AlterPartitionReassignmentsResponse], error) {
		return c.state.replication.AlterReassignments(req, ctx.Principal)
	}
	done := func(resp *protocol.AlterPartitionReassignmentsResponse, err error) {
		if err != nil {
			resp = protocol.NewAlterPartitionReassignmentsResponse()
			resp.ErrorCode, resp.ErrorMessage = operation.CodeAndMessage(err)
			for _, t := range req.Topics {
				topicResult := protocol.AlterPartitionReassignmentsResponseReassignableTopicResponse{Name: t.Name}
				for _, p := range t.Partitions {
					result := protocol.AlterPartitionReassignmentsResponseReassignablePartitionResponse{
						PartitionIndex: p.PartitionIndex, ErrorCode: resp.ErrorCode, ErrorMessage: resp.ErrorMessage,
					}
					topicResult.Partitions = append(topicResult.Partitions, result)
				}
				resp.Responses = append(resp.Responses, topicResult)
			}
		}
		respond(resp)
	}
	appendWrite(c, "alterPartitionReassignments", requestTimeout(req.TimeoutMs), compute, nil, done)
}

// ListPartitionReassignments handles API key 46, version 0 (KIP-455).
//
// Errors: NOT_CONTROLLER.
func (c *Controller) ListPartitionReassignments(_ *rpc.Context, req *protocol.ListPartitionReassignmentsRequest,
	respond func(*protocol.ListPartitionReassignmentsResponse)) {
	appendRead(c, "listPartitionReassignments", func(offset int64) (*protocol.ListPartitionReassignmentsResponse, error) {
		if c.activeEpoch < 0 {
			return nil, c.notController()
		}
		return c.state.replication.ListReassignments(req.Topics, offset), nil
	}, func(resp *protocol.ListPartitionReassignmentsResponse, err error) {
		if err != nil {
			resp = protocol.NewListPartitionReassignmentsResponse()
			resp.ErrorCode, resp.ErrorMessage = operation.CodeAndMessage(err)
		}
		respond(resp)
	})
}
