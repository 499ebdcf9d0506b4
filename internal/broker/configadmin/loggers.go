package configadmin

import (
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/controller/configs"
	"github.com/ottla-io/ottla/internal/controller/operation"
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
	var loggerResults []incrementalResult
	for i, resource := range incrementalChanges(req) {
		if resource.resourceType != image.ResourceBrokerLogger {
			forwarded.Resources = append(forwarded.Resources, req.Resources[i])
			continue
		}
		result := incrementalResult{ResourceType: resource.resourceType, ResourceName: resource.name}
		if err := validateLoggers(m.cfg.NodeID, resource); err != nil {
			result.ErrorCode, result.ErrorMessage = operation.CodeAndMessage(err)
		} else if !req.ValidateOnly {
			m.setLoggers(ctx, resource)
		}
		loggerResults = append(loggerResults, result)
	}
	m.Controller.IncrementalAlterConfigs(ctx, forwarded, func(resp *protocol.IncrementalAlterConfigsResponse) {
		resp.Responses = append(loggerResults, resp.Responses...)
		respond(resp)
	})
}

// validateLoggers validates a change of the BROKER_LOGGER resource of a node.
func validateLoggers(nodeID int32, resource resourceChanges) error {
	if err := validateNodeID(resource.name, nodeID); err != nil {
		return err
	}
	for _, c := range resource.changes {
		switch {
		case c.Op == configs.OpAppend || c.Op == configs.OpSubtract:
			return operation.Rejectf(kerr.InvalidRequest, "logger %s: a level is not a list; use SET or DELETE", c.Key)
		case c.Op != configs.OpSet && c.Op != configs.OpDelete:
			return errUnknownOperation(c)
		case !slices.Contains(logging.Names(), c.Key):
			return operation.Rejectf(kerr.InvalidConfig, "logger %s does not exist; describe the broker's loggers to list them", c.Key)
		case c.Op == configs.OpDelete && c.Key == logging.Root:
			return operation.Rejectf(kerr.InvalidRequest, "logger root has no parent to inherit a level from; use SET instead of DELETE")
		case c.Op == configs.OpSet && c.Value == nil:
			return errNoValue(c.Key)
		case c.Op == configs.OpSet && !slices.Contains(logging.LevelNames(), *c.Value):
			return operation.Rejectf(kerr.InvalidConfig, "logger %s: level %q is unknown; use one of %s",
				c.Key, *c.Value, strings.Join(logging.LevelNames(), ", "))
		}
	}
	return nil
}

// setLoggers applies changes that validateLoggers has accepted.
func (m *Manager) setLoggers(ctx *rpc.Context, resource resourceChanges) {
	for _, c := range resource.changes {
		level := "" // inherit from the parent logger
		if c.Op == configs.OpSet {
			level = *c.Value
		}
		m.Levels.Set(c.Key, level)
		if m.Logger != nil {
			m.Logger.Info("Changed log level", "name", c.Key, "to", m.Levels.Get(c.Key), "principal", ctx.Principal)
		}
	}
}

// describeLoggers describes the BROKER_LOGGER resource.
func (d *describer) describeLoggers(r *describedResource) {
	for _, name := range logging.Names() {
		if d.wants(name) {
			c := protocol.NewDescribeConfigsResponseDescribeConfigsResourceResult()
			c.Name, c.Value, c.ConfigSource = name, new(d.levels.Get(name)), sourceLogger
			r.Configs = append(r.Configs, c)
		}
	}
}
