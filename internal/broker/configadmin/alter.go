package configadmin

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/controller/configs"
	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

type (
	incrementalResult = protocol.IncrementalAlterConfigsResponseAlterConfigsResourceResponse
	legacyResult      = protocol.AlterConfigsResponseAlterConfigsResourceResponse
)

// resourceChanges are the operations that a request has for one resource.
type resourceChanges struct {
	resourceType int8
	name         string
	changes      []configs.Alteration
}

// IncrementalAlterConfigs handles API key 44 on a broker, versions 0–1 (KIP-339). The broker runs
// the checks that only it can make, applies log levels itself, and forwards the remaining resources
// to the controller. Results keep the order of the request.
//
// Errors found here, by resource:
//   - INVALID_REQUEST: a repeated resource or key, a null value, another broker's id, an unknown
//     resource type, or a broker config that cannot take this value at run time
//   - INVALID_CONFIG: an unknown logger or level, or APPEND or SUBTRACT on a config that is not a list
func (m *Manager) IncrementalAlterConfigs(
	ctx *rpc.Context, req *protocol.IncrementalAlterConfigsRequest, respond func(*protocol.IncrementalAlterConfigsResponse),
) {
	resources := incrementalChanges(req)
	errs := m.validateAll(resources, incrementalAPI)
	forwarded := protocol.NewIncrementalAlterConfigsRequest()
	forwarded.ValidateOnly = req.ValidateOnly
	resp := protocol.NewIncrementalAlterConfigsResponse()
	for i, r := range req.Resources {
		result := incrementalResult{ResourceType: r.ResourceType, ResourceName: r.ResourceName}
		if e := errs[i]; e != nil {
			result.ErrorCode, result.ErrorMessage = operation.CodeAndMessage(e)
		} else if r.ResourceType != image.ResourceBrokerLogger {
			result.ErrorCode = kerr.UnknownServerError.Code // unless the controller has a result
			forwarded.Resources = append(forwarded.Resources, r)
		} else if !req.ValidateOnly {
			m.setLoggers(ctx, resources[i])
		}
		resp.Responses = append(resp.Responses, result)
	}
	if len(forwarded.Resources) == 0 {
		respond(resp)
		return
	}
	m.Forward(ctx, forwarded, func(response protocol.Response) {
		results := response.(*protocol.IncrementalAlterConfigsResponse).Responses
		mergeResults(resp.Responses, results, func(r incrementalResult) resourceKey { return resourceKey{r.ResourceType, r.ResourceName} })
		for _, r := range results {
			explainViolation(ctx, r.ErrorCode, r.ErrorMessage)
		}
		respond(resp)
	})
}

func incrementalChanges(req *protocol.IncrementalAlterConfigsRequest) []resourceChanges {
	resources := make([]resourceChanges, len(req.Resources))
	for i, r := range req.Resources {
		resources[i] = resourceChanges{resourceType: r.ResourceType, name: r.ResourceName}
		for _, c := range r.Configs {
			resources[i].changes = append(resources[i].changes, configs.Alteration{Key: c.Name, Op: c.ConfigOperation, Value: c.Value})
		}
	}
	return resources
}

// AlterConfigs handles API key 33 on a broker, versions 0–2. This older API replaces a resource's
// whole configuration. It works like IncrementalAlterConfigs, except that it cannot set log levels.
func (m *Manager) AlterConfigs(
	ctx *rpc.Context, req *protocol.AlterConfigsRequest, respond func(*protocol.AlterConfigsResponse),
) {
	resources := make([]resourceChanges, len(req.Resources))
	for i, r := range req.Resources {
		resources[i] = resourceChanges{resourceType: r.ResourceType, name: r.ResourceName}
		for _, c := range r.Configs {
			resources[i].changes = append(resources[i].changes, configs.Alteration{Key: c.Name, Op: configs.OpSet, Value: c.Value})
		}
	}
	errs := m.validateAll(resources, legacyAPI)
	forwarded := protocol.NewAlterConfigsRequest()
	forwarded.ValidateOnly = req.ValidateOnly
	resp := protocol.NewAlterConfigsResponse()
	for i, r := range req.Resources {
		result := legacyResult{ResourceType: r.ResourceType, ResourceName: r.ResourceName}
		if e := errs[i]; e != nil {
			result.ErrorCode, result.ErrorMessage = operation.CodeAndMessage(e)
		} else {
			result.ErrorCode = kerr.UnknownServerError.Code // unless the controller has a result
			forwarded.Resources = append(forwarded.Resources, r)
		}
		resp.Responses = append(resp.Responses, result)
	}
	if len(forwarded.Resources) == 0 {
		respond(resp)
		return
	}
	m.Forward(ctx, forwarded, func(response protocol.Response) {
		results := response.(*protocol.AlterConfigsResponse).Responses
		mergeResults(resp.Responses, results, func(r legacyResult) resourceKey { return resourceKey{r.ResourceType, r.ResourceName} })
		for _, r := range results {
			explainViolation(ctx, r.ErrorCode, r.ErrorMessage)
		}
		respond(resp)
	})
}

// explainViolation passes the reason of a POLICY_VIOLATION on to health. The table of refusals takes
// no message from these APIs by itself, because other errors can quote a secret.
func explainViolation(ctx *rpc.Context, code int16, message *string) {
	if code == kerr.PolicyViolation.Code && message != nil {
		ctx.Explain(operation.Rejectf(kerr.PolicyViolation, "%s", *message))
	}
}

type resourceKey struct {
	resourceType int8
	name         string
}

// mergeResults replaces the results of the forwarded resources by the controller's, which may come in
// any order. A resource that is listed twice is never forwarded.
func mergeResults[R incrementalResult | legacyResult](results, fromController []R, keyOf func(R) resourceKey) {
	positions := make(map[resourceKey]int, len(results))
	for i, r := range results {
		positions[keyOf(r)] = i
	}
	for _, r := range fromController {
		if i, ok := positions[keyOf(r)]; ok {
			results[i] = r
		}
	}
}

// The values of the incremental parameter of the validation functions.
const (
	incrementalAPI = true  // IncrementalAlterConfigs changes single keys
	legacyAPI      = false // AlterConfigs replaces all keys of a resource
)

// validateAll returns one error for each resource, nil where the broker finds nothing wrong.
func (m *Manager) validateAll(resources []resourceChanges, incremental bool) []error {
	counts := map[resourceKey]int{}
	for _, a := range resources {
		counts[resourceKey{a.resourceType, a.name}]++
	}
	out := make([]error, len(resources))
	for i, a := range resources {
		if counts[resourceKey{a.resourceType, a.name}] > 1 {
			out[i] = operation.Rejectf(kerr.InvalidRequest, "resource %q is listed more than once; put its changes into one entry", a.name)
		} else {
			out[i] = m.validate(a, incremental)
		}
	}
	return out
}

func (m *Manager) validate(resource resourceChanges, incremental bool) error {
	seen := map[string]bool{}
	var keysWithoutValue []string
	for _, c := range resource.changes {
		if seen[c.Key] {
			return operation.Rejectf(kerr.InvalidRequest, "config %s is listed more than once; change it once per request", c.Key)
		}
		seen[c.Key] = true
		if c.Op != configs.OpDelete && c.Value == nil {
			keysWithoutValue = append(keysWithoutValue, c.Key)
		}
	}
	if len(keysWithoutValue) > 0 {
		return errNoValue(strings.Join(keysWithoutValue, ", "))
	}
	switch resource.resourceType {
	case image.ResourceTopic, image.ResourceClientMetrics, image.ResourceGroup:
		return nil
	case image.ResourceBrokerLogger:
		if incremental {
			return validateLoggers(m.cfg.NodeID, resource)
		}
	case image.ResourceBroker:
		return m.validateBrokerConfigs(resource, incremental)
	}
	return operation.Rejectf(kerr.InvalidRequest, "resource %q: this API cannot alter resources of type %d",
		resource.name, resource.resourceType)
}

func errNoValue(keys string) error {
	return operation.Rejectf(kerr.InvalidRequest, "config %s has no value; give one, or delete the config", keys)
}

func errUnknownOperation(c configs.Alteration) error {
	return operation.Rejectf(kerr.InvalidRequest,
		"config %s: operation %d is unknown; use SET (0), DELETE (1), APPEND (2) or SUBTRACT (3)", c.Key, c.Op)
}

// validateNodeID checks that a resource name is the id of this node.
func validateNodeID(name string, nodeID int32) error {
	id, err := strconv.ParseInt(name, 10, 32)
	switch {
	case err != nil:
		return operation.Rejectf(kerr.InvalidRequest, "resource name %q is not a node id; this is node %d", name, nodeID)
	case int32(id) != nodeID:
		return operation.Rejectf(kerr.InvalidRequest, "the request for node %s reached node %d; send it to node %s", name, nodeID, name)
	}
	return nil
}

// validateBrokerConfigs validates the broker configs as they would be after the change. An empty
// resource name means the cluster-wide defaults.
func (m *Manager) validateBrokerConfigs(resource resourceChanges, incremental bool) error {
	if resource.name != "" {
		if err := validateNodeID(resource.name, m.cfg.NodeID); err != nil {
			return err
		}
	}
	// values is the layer that the request changes: this broker's configs or the cluster defaults.
	current, level, values := m.image().Configs.Layers(m.cfg), config.BrokerLevel, map[string]string{}
	proposed := config.Layers{Node: m.cfg, Broker: values, Cluster: current.Cluster}
	if resource.name == "" {
		level, proposed.Broker, proposed.Cluster = config.ClusterLevel, current.Broker, values
	}
	for name, value := range current.Stored(level) {
		// An incremental change starts from the stored values. Values that the broker ignores, such
		// as invalid ones, are left out, so that they do not block a change to another key.
		if _, effective := current.At(level, name); effective && incremental {
			values[name] = value
		}
	}
	for _, c := range resource.changes {
		if err := applyChange(values, c); err != nil {
			return err
		}
		if value, isSet := values[c.Key]; isSet {
			if err := config.CheckTopicPolicy(level, c.Key, value); err != nil {
				return operation.Rejectf(kerr.InvalidRequest, "%s", err)
			}
		}
	}
	proposed = proposed.Resolved()
	if err := validateDynamicKeys(proposed, level); err != nil {
		return err
	}
	if err := m.validateTransition(current, proposed, level); err != nil {
		return operation.Rejectf(kerr.InvalidRequest, "%s", err)
	}
	return nil
}

// validateTransition checks that the running broker can switch to the proposed configs.
func (m *Manager) validateTransition(current, proposed config.Layers, level config.Level) error {
	if err := current.CheckChange(proposed, level); err != nil {
		return err
	}
	if m.Validate == nil {
		return nil
	}
	return m.Validate(current.Listening(), proposed.Listening())
}

// validateDynamicKeys checks each key that is set at one level (this broker or the whole cluster):
// the key must be changeable at run time at that level, and its value must be valid. It does not
// check keys against each other.
func validateDynamicKeys(proposed config.Layers, level config.Level) error {
	values := proposed.Stored(level)
	var readOnlyKeys, unprefixedKeys, perBrokerKeys []string
	for _, name := range sortedKeys(values) {
		def := config.Lookup(config.ScopeNode, name)
		switch {
		case def != nil && def.Dynamic == config.ReadOnly:
			readOnlyKeys = append(readOnlyKeys, name)
		case config.NeedsListenerPrefix(name):
			unprefixedKeys = append(unprefixedKeys, name)
		case config.IsPerBroker(name):
			perBrokerKeys = append(perBrokerKeys, name)
		}
	}
	switch {
	case len(readOnlyKeys) > 0:
		return operation.Rejectf(kerr.InvalidRequest, "%s cannot change while the broker runs; edit its configuration file and restart it",
			strings.Join(readOnlyKeys, ", "))
	case len(unprefixedKeys) > 0:
		return operation.Rejectf(kerr.InvalidRequest,
			"%s can change at run time only for one listener; add the prefix listener.name.<name>.",
			strings.Join(unprefixedKeys, ", "))
	}
	for _, name := range sortedKeys(values) {
		if _, err := proposed.Value(level, name); err != nil {
			// If a ${provider:...} reference cannot be resolved, the error does not name the key
			// yet.
			_, errorNamesKey := errors.AsType[*config.ValueError](err)
			if !errorNamesKey && config.BrokerDef(name) != nil && strings.Contains(values[name], "${") {
				err = fmt.Errorf("resolve %s: %w", name, err)
			}
			return operation.Rejectf(kerr.InvalidRequest, "%s", err)
		}
	}
	if level == config.ClusterLevel && len(perBrokerKeys) > 0 {
		return operation.Rejectf(kerr.InvalidRequest, "%s cannot have a cluster-wide default; set it for one broker id",
			strings.Join(perBrokerKeys, ", "))
	}
	return nil
}

// applyChange applies one operation to values.
func applyChange(values map[string]string, c configs.Alteration) error {
	switch c.Op {
	case configs.OpSet:
		values[c.Key] = *c.Value
	case configs.OpDelete:
		delete(values, c.Key)
	case configs.OpAppend, configs.OpSubtract:
		def := config.Lookup(config.ScopeNode, c.Key)
		switch {
		case def == nil:
			return operation.Rejectf(kerr.InvalidConfig, "broker config %s does not exist", c.Key)
		case def.Type != config.TypeList:
			return operation.Rejectf(kerr.InvalidConfig, "config %s is not a list, so APPEND and SUBTRACT do not apply; use SET", c.Key)
		}
		old, ok := values[c.Key]
		if !ok {
			old = def.Default
		}
		values[c.Key] = configs.EditList(old, c)
	default:
		return errUnknownOperation(c)
	}
	return nil
}
