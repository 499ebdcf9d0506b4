package configadmin

import (
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/logging"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// IncrementalAlterControllerConfigs handles API key 44 on a controller listener. Log levels belong
// to the process, so every controller changes its own (KIP-919). The other resources go to the
// controller's handler.
func (m *Manager) IncrementalAlterControllerConfigs(
	ctx *rpc.Context, req *protocol.IncrementalAlterConfigsRequest, respond func(*protocol.IncrementalAlterConfigsResponse),
) {
	forwarded := protocol.NewIncrementalAlterConfigsRequest()
	forwarded.ValidateOnly = req.ValidateOnly
	var local []incrementalResult
	for i, a := range incrementalChanges(req) {
		if a.resourceType != image.ResourceBrokerLogger {
			forwarded.Resources = append(forwarded.Resources, req.Resources[i])
			continue
		}
		result := incrementalResult{ResourceType: a.resourceType, ResourceName: a.name}
		if r := validateLoggers(m.cfg.NodeID, a); r != nil {
			result.ErrorCode, result.ErrorMessage = r.code.Code, &r.message
		} else if !req.ValidateOnly {
			m.setLoggers(ctx, a)
		}
		local = append(local, result)
	}
	m.Controller.IncrementalAlterConfigs(ctx, forwarded, func(resp *protocol.IncrementalAlterConfigsResponse) {
		resp.Responses = append(local, resp.Responses...)
		respond(resp)
	})
}

// validateLoggers validates a change of the BROKER_LOGGER resource of a node.
func validateLoggers(nodeID int32, a resourceChanges) *apiError {
	if err := validateNodeID(a.name, nodeID); err != nil {
		return err
	}
	for _, c := range a.changes {
		switch {
		case c.op == opAppend || c.op == opSubtract:
			return newError(kerr.InvalidRequest, "logger %s: a level is not a list; use SET or DELETE", c.name)
		case c.op != opSet && c.op != opDelete:
			return errUnknownOperation(c)
		case !slices.Contains(logging.Names(), c.name):
			return newError(kerr.InvalidConfig, "logger %s does not exist; describe the broker's loggers to list them", c.name)
		case c.op == opDelete && c.name == logging.Root:
			return newError(kerr.InvalidRequest, "logger root has no parent to inherit a level from; use SET instead of DELETE")
		case c.op == opSet && c.value == nil:
			return errNoValue(c.name)
		case c.op == opSet && !slices.Contains(logging.LevelNames(), *c.value):
			return newError(kerr.InvalidConfig, "logger %s: level %q is unknown; use one of %s",
				c.name, *c.value, strings.Join(logging.LevelNames(), ", "))
		}
	}
	return nil
}

// setLoggers applies changes that validateLoggers has accepted.
func (m *Manager) setLoggers(ctx *rpc.Context, a resourceChanges) {
	for _, c := range a.changes {
		level := "" // inherit from the parent logger
		if c.op == opSet {
			level = *c.value
		}
		m.Levels.Set(c.name, level)
		if m.Log != nil {
			m.Log.Info("Changed log level", "name", c.name, "to", m.Levels.Get(c.name), "principal", ctx.Principal)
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
