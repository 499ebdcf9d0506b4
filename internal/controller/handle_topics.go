package controller

import (
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/controller/replication"
	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

const clusterMetadataTopic = "__cluster_metadata"

// alreadyRejected marks a duplicate topic name, in a map that counts how often a request lists each
// name, once the name has its error. The response then lists the name only once.
const alreadyRejected = -1

func errDuplicateTopic(name string) error {
	return operation.Rejectf(kerr.InvalidRequest, "the request lists topic %s twice", name)
}

// requestTimeout converts a request's TimeoutMs. The result is never 0, which would mean no
// timeout.
func requestTimeout(ms int32) time.Duration { return duration.Millis(max(ms, 1)) }

// isForwarded reports whether a request came through a broker, which has validated it.
func (c *Controller) isForwarded(ctx *rpc.Context) bool {
	return ctx.Forwarded || !slices.Contains(c.cfg.Node.ControllerListeners, ctx.Listener)
}

// CreateTopics handles API key 19, versions 2–7. Version 4 allows -1 for the default counts
// (KIP-464), version 5 returns the settings (KIP-525), and version 7 the topic id (KIP-516).
//
// Request errors: NOT_CONTROLLER, REQUEST_TIMED_OUT, POLICY_VIOLATION (more than 10,000
// partitions). Topic errors, in the order of their checks: TOPIC_ALREADY_EXISTS,
// INVALID_TOPIC_EXCEPTION, INVALID_CONFIG, INVALID_REQUEST (both counts and an assignment),
// INVALID_REPLICA_ASSIGNMENT, INVALID_REPLICATION_FACTOR, INVALID_PARTITIONS, POLICY_VIOLATION.
func (c *Controller) CreateTopics(ctx *rpc.Context, req *protocol.CreateTopicsRequest,
	respond func(*protocol.CreateTopicsResponse)) {
	occurrences := map[string]int{}
	for i := range req.Topics {
		occurrences[req.Topics[i].Name]++
	}
	filteredReq := *req
	filteredReq.Topics = nil
	var rejected []protocol.CreateTopicsResponseCreatableTopicResult
	for i := range req.Topics {
		name := req.Topics[i].Name
		switch {
		case occurrences[name] > 1:
			rejected = append(rejected, replication.CreateTopicError(name, errDuplicateTopic(name)))
			occurrences[name] = alreadyRejected
		case occurrences[name] == alreadyRejected:
		case name == clusterMetadataTopic:
			err := operation.Rejectf(kerr.InvalidRequest,
				"topic name %s is reserved for the metadata log; choose another name", name)
			rejected = append(rejected, replication.CreateTopicError(name, err))
		default:
			filteredReq.Topics = append(filteredReq.Topics, req.Topics[i])
		}
	}
	forwarded, clientQuota := c.isForwarded(ctx), newMutationQuota(ctx, strictCreateTopicsVersion)
	appendWrite(c, "createTopics", requestTimeout(req.TimeoutMs),
		func() (operation.Result[*protocol.CreateTopicsResponse], error) {
			return c.state.replication.CreateTopics(&filteredReq, ctx.Principal, forwarded, clientQuota.charge)
		}, nil, func(resp *protocol.CreateTopicsResponse, err error) {
			if err != nil {
				resp = protocol.NewCreateTopicsResponse()
				for i := range filteredReq.Topics {
					resp.Topics = append(resp.Topics, replication.CreateTopicError(filteredReq.Topics[i].Name, err))
				}
			}
			resp.Topics, resp.ThrottleTimeMs = append(resp.Topics, rejected...), clientQuota.throttleMs()
			respond(resp)
		})
}

// DeleteTopics handles API key 20, versions 1–6. Version 5 adds error messages, and version 6
// deletion by id (KIP-516).
//
// Topic errors: TOPIC_DELETION_DISABLED, INVALID_REQUEST (a duplicate, or not exactly one of name
// and id), UNKNOWN_TOPIC_OR_PARTITION, UNKNOWN_TOPIC_ID, POLICY_VIOLATION (a protected topic).
func (c *Controller) DeleteTopics(ctx *rpc.Context, req *protocol.DeleteTopicsRequest,
	respond func(*protocol.DeleteTopicsResponse)) {
	requested := make([]protocol.DeleteTopicsRequestDeleteTopicState, 0, len(req.Topics)+len(req.TopicNames))
	for i := range req.TopicNames {
		requested = append(requested, protocol.DeleteTopicsRequestDeleteTopicState{Name: &req.TopicNames[i]})
	}
	requested = append(requested, req.Topics...)
	failAll := func(err error) {
		resp := protocol.NewDeleteTopicsResponse()
		for _, t := range requested {
			resp.Responses = append(resp.Responses, replication.DeleteTopicResult(t.Name, t.TopicId, err))
		}
		respond(resp)
	}
	disabled := kerr.TopicDeletionDisabled
	if ctx.APIVersion < 3 { // older clients do not know TOPIC_DELETION_DISABLED
		disabled = kerr.InvalidRequest
	}
	if !c.cfg.DeleteTopicsEnabled {
		if ctx.APIVersion < 3 {
			failAll(operation.Rejectf(disabled, "topic deletion is disabled; set delete.topic.enable=true on the controllers"))
		} else {
			failAll(operation.Reject(disabled))
		}
		return
	}
	clientQuota := newMutationQuota(ctx, strictDeleteTopicsVersion)
	appendWrite(c, "deleteTopics", requestTimeout(req.TimeoutMs),
		func() (operation.Result[*protocol.DeleteTopicsResponse], error) {
			if broker, isOff := c.state.configs.TurnedOffBy("delete.topic.enable"); isOff {
				return operation.Result[*protocol.DeleteTopicsResponse]{}, operation.Rejectf(disabled,
					"the file of broker %d says delete.topic.enable=false; remove that line and restart the broker, "+
						"or run ottla cluster unregister --id %[1]d if the broker is retired, or set delete.topic.enable=true on the controllers", broker)
			}
			return c.state.replication.DeleteTopics(requested, ctx.Principal, clientQuota.charge)
		}, nil, func(resp *protocol.DeleteTopicsResponse, err error) {
			if err != nil {
				failAll(err)
				return
			}
			c.logRefusedDeletions(ctx, resp)
			resp.ThrottleTimeMs = clientQuota.throttleMs()
			respond(resp)
		})
}

// logRefusedDeletions tells the operator what a response before version 5 cannot tell the client.
func (c *Controller) logRefusedDeletions(ctx *rpc.Context, resp *protocol.DeleteTopicsResponse) {
	for _, t := range resp.Responses {
		if t.ErrorCode == kerr.PolicyViolation.Code {
			c.refusedDeletions.Note(ctx, operation.Rejectf(kerr.PolicyViolation, "%s", *t.ErrorMessage), "topic", *t.Name)
		}
	}
}

// CreatePartitions handles API key 37, versions 0–3.
//
// Request errors: NOT_CONTROLLER, REQUEST_TIMED_OUT, POLICY_VIOLATION. Topic errors:
// INVALID_REQUEST (a duplicate), UNKNOWN_TOPIC_OR_PARTITION, INVALID_PARTITIONS,
// INVALID_REPLICA_ASSIGNMENT, INVALID_REPLICATION_FACTOR, POLICY_VIOLATION.
func (c *Controller) CreatePartitions(ctx *rpc.Context, req *protocol.CreatePartitionsRequest,
	respond func(*protocol.CreatePartitionsResponse)) {
	occurrences := map[string]int{}
	for i := range req.Topics {
		occurrences[req.Topics[i].Name]++
	}
	resp := protocol.NewCreatePartitionsResponse()
	var topics []*protocol.CreatePartitionsRequestCreatePartitionsTopic
	addResult := func(name string, err error) {
		r := protocol.CreatePartitionsResponseCreatePartitionsTopicResult{Name: name}
		r.ErrorCode, r.ErrorMessage = operation.CodeAndMessage(err)
		resp.Results = append(resp.Results, r)
	}
	for i := range req.Topics {
		t := &req.Topics[i]
		switch {
		case occurrences[t.Name] > 1:
			addResult(t.Name, errDuplicateTopic(t.Name))
			occurrences[t.Name] = alreadyRejected
		case occurrences[t.Name] == 1:
			topics = append(topics, t)
		}
	}
	errs, clientQuota := make([]error, len(topics)), newMutationQuota(ctx, strictCreatePartitionsVersion)
	appendWrite(c, "createPartitions", requestTimeout(req.TimeoutMs), func() (operation.Result[struct{}], error) {
		records, err := c.state.replication.CreatePartitions(topics, errs, clientQuota.charge)
		if req.ValidateOnly {
			records = nil
		}
		return operation.Result[struct{}]{Records: records, Atomic: true}, err
	}, nil, func(_ struct{}, err error) {
		for i, t := range topics {
			if err != nil {
				errs[i] = err
			}
			if errs[i] == nil && !req.ValidateOnly {
				c.logger.Info("Added partitions", "topic", t.Name, "total", t.Count, "principal", ctx.Principal)
			}
			addResult(t.Name, errs[i])
		}
		resp.ThrottleTimeMs = clientQuota.throttleMs()
		respond(resp)
	})
}
