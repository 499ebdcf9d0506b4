package broker

import (
	"slices"
	"strconv"
	"strings"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/logging"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// IncrementalAlterConfigs is key 44 on a controller listener. Log levels belong to the process, so
// any controller changes its own (KIP-919); the other resources go to the controller's handler.
func (c *Configs) IncrementalAlterConfigs(ctx *rpc.Context, req *protocol.IncrementalAlterConfigsRequest, respond func(*protocol.IncrementalAlterConfigsResponse)) {
	rest := protocol.NewIncrementalAlterConfigsRequest()
	rest.ValidateOnly = req.ValidateOnly
	var local []incrementalResult
	for i, a := range incrementalAlterations(req) {
		if a.kind != image.ResourceBrokerLogger {
			rest.Resources = append(rest.Resources, req.Resources[i])
			continue
		}
		one := incrementalResult{ResourceType: a.kind, ResourceName: a.name}
		if r := checkLoggers(c.cfg.NodeID, a); r != nil {
			one.ErrorCode, one.ErrorMessage = r.kind.Code, &r.message
		} else if !req.ValidateOnly {
			c.setLoggers(a)
		}
		local = append(local, one)
	}
	c.Controller.IncrementalAlterConfigs(ctx, rest, func(resp *protocol.IncrementalAlterConfigsResponse) {
		resp.Responses = append(local, resp.Responses...)
		respond(resp)
	})
}

// checkLoggers validates a change of the BROKER_LOGGER resource of a node.
func checkLoggers(node int32, a alterations) *refusal {
	if id, err := strconv.ParseInt(a.name, 10, 32); err != nil {
		return refuse(kerr.InvalidRequest, "Node id must be an integer, but it is: %s", a.name)
	} else if int32(id) != node {
		return refuse(kerr.InvalidRequest, "Unexpected node id. Expected %d, but received %s", node, a.name)
	}
	for _, c := range a.list {
		switch {
		case c.op == opAppend:
			return refuse(kerr.InvalidRequest, "APPEND operation is not allowed for the BROKER_LOGGER resource")
		case c.op == opSubtract:
			return refuse(kerr.InvalidRequest, "SUBTRACT operation is not allowed for the BROKER_LOGGER resource")
		case c.op != opSet && c.op != opDelete:
			return refuse(kerr.InvalidRequest, "Unknown operations type %d", c.op)
		case !slices.Contains(logging.Names(), c.name):
			return refuse(kerr.InvalidConfig, "Logger %s does not exist!", c.name)
		case c.op == opDelete && c.name == logging.Root:
			return refuse(kerr.InvalidRequest, "Removing the log level of the root logger is not allowed")
		case c.op == opSet && c.value == nil:
			return refuse(kerr.InvalidRequest, "Null value not supported for : %s", c.name)
		case c.op == opSet && !slices.Contains(logging.LevelNames(), *c.value):
			return refuse(kerr.InvalidConfig, "Cannot set the log level of %s to %s as it is not a supported log level. Valid log levels are %s",
				c.name, *c.value, strings.Join(logging.LevelNames(), ", "))
		}
	}
	return nil
}

// setLoggers applies a change that checkLoggers has accepted.
func (h *ConfigHooks) setLoggers(a alterations) {
	for _, c := range a.list {
		if c.op == opSet {
			h.Levels.Set(c.name, *c.value)
		} else {
			h.Levels.Set(c.name, "")
		}
	}
}

// loggers describes the BROKER_LOGGER resource.
func (d *describer) loggers(r *describedResource) {
	for _, name := range logging.Names() {
		if d.wants(name) {
			c := protocol.NewDescribeConfigsResponseDescribeConfigsResourceResult()
			c.Name, c.Value, c.ConfigSource = name, new(d.levels.Get(name)), sourceLogger
			r.Configs = append(r.Configs, c)
		}
	}
}
