package controller

import (
	"errors"
	"slices"
	"strconv"
	"strings"

	"github.com/ottla-io/ottla/internal/controller/configs"
	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// alterConfigsRequest is the common form of IncrementalAlterConfigs and AlterConfigs.
type alterConfigsRequest struct {
	resources    []configs.Resource
	alterations  [][]configs.Alteration // one list for each resource
	validateOnly bool
	replaceAll   bool // delete the settings that the request does not list
}

// IncrementalAlterConfigs handles API key 44, versions 0–1 (KIP-339). Resources succeed or fail
// independently, and the changes to one resource are atomic.
//
// Resource errors: NOT_CONTROLLER, INVALID_REQUEST (a duplicate, a null value, a malformed broker
// id), UNSUPPORTED_VERSION (an unknown resource type), INVALID_CONFIG, UNKNOWN_TOPIC_OR_PARTITION,
// BROKER_ID_NOT_REGISTERED, POLICY_VIOLATION (a mirror's topic, a protected one, or a range).
func (c *Controller) IncrementalAlterConfigs(ctx *rpc.Context, req *protocol.IncrementalAlterConfigsRequest,
	respond func(*protocol.IncrementalAlterConfigsResponse)) {
	request := alterConfigsRequest{validateOnly: req.ValidateOnly}
	for _, r := range req.Resources {
		var alterations []configs.Alteration
		for _, entry := range r.Configs {
			alterations = append(alterations,
				configs.Alteration{Key: entry.Name, Op: entry.ConfigOperation, Value: entry.Value})
		}
		request.resources = append(request.resources, configs.Resource{Type: r.ResourceType, Name: r.ResourceName})
		request.alterations = append(request.alterations, alterations)
	}
	c.alterConfigs(ctx, "incrementalAlterConfigs", request, func(errs []error) {
		resp := protocol.NewIncrementalAlterConfigsResponse()
		for i, r := range request.resources {
			result := protocol.IncrementalAlterConfigsResponseAlterConfigsResourceResponse{ResourceType: r.Type,
				ResourceName: r.Name}
			result.ErrorCode, result.ErrorMessage = operation.CodeAndMessage(errs[i])
			resp.Responses = append(resp.Responses, result)
		}
		respond(resp)
	})
}

// AlterConfigs handles API key 33, versions 0–2. This legacy request replaces all settings of a
// resource. Its errors are those of IncrementalAlterConfigs.
func (c *Controller) AlterConfigs(ctx *rpc.Context, req *protocol.AlterConfigsRequest,
	respond func(*protocol.AlterConfigsResponse)) {
	request := alterConfigsRequest{validateOnly: req.ValidateOnly, replaceAll: true}
	for _, r := range req.Resources {
		var alterations []configs.Alteration
		for _, entry := range r.Configs {
			alterations = append(alterations, configs.Alteration{Key: entry.Name, Op: configs.OpSet, Value: entry.Value})
		}
		request.resources = append(request.resources, configs.Resource{Type: r.ResourceType, Name: r.ResourceName})
		request.alterations = append(request.alterations, alterations)
	}
	c.alterConfigs(ctx, "legacyAlterConfigs", request, func(errs []error) {
		resp := protocol.NewAlterConfigsResponse()
		for i, r := range request.resources {
			result := protocol.AlterConfigsResponseAlterConfigsResourceResponse{ResourceType: r.Type, ResourceName: r.Name}
			result.ErrorCode, result.ErrorMessage = operation.CodeAndMessage(errs[i])
			resp.Responses = append(resp.Responses, result)
		}
		respond(resp)
	})
}

// alterConfigs applies a request and calls done with one error, or nil, for each resource.
func (c *Controller) alterConfigs(ctx *rpc.Context, name string, request alterConfigsRequest, done func(errs []error)) {
	forwarded := c.isForwarded(ctx)
	errs := request.validate(forwarded)
	changes := make([][]metadata.Versioned, len(request.resources))
	compute := func() (operation.Result[struct{}], error) {
		var records []metadata.Versioned
		for i, r := range request.resources {
			if errs[i] != nil {
				continue
			}
			if request.replaceAll {
				changes[i], errs[i] = c.state.configs.Replace(r, request.alterations[i], forwarded)
			} else {
				const isNewTopic = false
				changes[i], errs[i] = c.state.configs.AlterIncremental(r, request.alterations[i], isNewTopic, forwarded)
			}
			if errs[i] == nil {
				errs[i] = c.state.configs.CheckPolicy(r, changes[i], records, c.state.replication.TopicNames())
			}
			if errs[i] != nil {
				changes[i] = nil
			}
			records = append(records, changes[i]...)
			if len(records) > c.cfg.Limit.Records() {
				return operation.Result[struct{}]{}, c.cfg.Limit.TooManyRecords()
			}
		}
		records = append(records, c.state.configs.ClearELRRecords(records)...)
		if request.validateOnly {
			records = nil
		}
		return operation.Result[struct{}]{Records: records, Atomic: true}, nil
	}
	appendWrite(c, name, noTimeout, compute, nil /* afterAppend */, func(_ struct{}, err error) {
		for i, r := range request.resources {
			if err != nil {
				errs[i] = err
			} else if len(changes[i]) > 0 && !request.validateOnly {
				settings := strings.Join(configs.Describe(changes[i]), " ")
				c.logger.Info("Changed settings", "resource", r.String(), "settings", settings, "principal", ctx.Principal)
			}
			if !forwarded && errors.Is(errs[i], kerr.PolicyViolation) {
				ctx.Explain(errs[i]) // health hides this API's messages, but this one quotes no secret
			}
		}
		done(errs)
	})
}

// validate runs the checks that need no metadata, and returns one error, or nil, for each resource.
func (request *alterConfigsRequest) validate(forwarded bool) []error {
	// For an unknown resource type, Kafka's controllers return UNSUPPORTED_VERSION and its brokers
	// INVALID_REQUEST. A request that came through a broker gets the brokers' code.
	unknownType := kerr.UnsupportedVersion
	if forwarded {
		unknownType = kerr.InvalidRequest
	}
	errs := make([]error, len(request.resources))
	occurrences := map[configs.Resource]int{}
	for _, r := range request.resources {
		occurrences[r]++
	}
	for i, r := range request.resources {
		switch {
		case occurrences[r] > 1:
			errs[i] = operation.Rejectf(kerr.InvalidRequest, "the request lists %s twice; combine its changes", r)
		case !r.HasKnownType():
			errs[i] = operation.Rejectf(unknownType, "no resource has the type %d", r.Type)
		default:
			errs[i] = configs.CheckAlterations(r, request.alterations[i])
		}
	}
	return errs
}

// checkResourceExists rejects a topic or a node that does not exist. Groups and client metrics
// subscriptions can be configured before they exist.
func (c *Controller) checkResourceExists(r configs.Resource) error {
	switch r.Type {
	case configs.Topic:
		if c.state.replication.TopicByName(r.Name) == nil {
			return operation.Rejectf(kerr.UnknownTopicOrPartition, "topic %s does not exist", r.Name)
		}
	case configs.Broker:
		if r.Name == configs.ClusterDefault {
			return nil
		}
		n, err := strconv.ParseInt(r.Name, 10, 32)
		if err != nil {
			return operation.Rejectf(kerr.InvalidRequest, "%q is not a broker id", r.Name)
		}
		id := int32(n)
		if !c.state.cluster.IsRegistered(id) && !slices.Contains(c.quorum.Voters().IDs(), id) {
			return operation.Rejectf(kerr.BrokerIdNotRegistered,
				"node %d is neither a registered broker nor a controller", id)
		}
	}
	return nil
}
