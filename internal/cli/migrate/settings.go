package migrate

import (
	"context"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/node"
)

type resource = kmsg.DescribeConfigsResponseResource

// describe asks for all settings of some resources. Only a broker itself knows its own.
func (c *checker) describe(ctx context.Context, kind kmsg.ConfigResourceType, names ...string) (_ []resource, err error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	for _, name := range names {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kind, ResourceName: name})
	}
	var resp kmsg.Response
	if kind == kmsg.ConfigResourceTypeBroker && names[0] != "" {
		req.IncludeSynonyms = true
		resp, err = c.client.AskNode(ctx, c.cfg.NodeID, "describeConfigs", req)
	} else {
		resp, err = c.client.Ask(ctx, "describeConfigs", req)
	}
	if err != nil {
		return nil, err
	}
	resources := resp.(*kmsg.DescribeConfigsResponse).Resources
	for _, r := range resources {
		if r.ErrorCode != 0 {
			return nil, admin.AnswerError(r.ErrorCode, nil)
		}
	}
	return resources, nil
}

// layer returns the settings that one source gives, and the keys whose values the broker withholds.
func layer(r resource, source kmsg.ConfigSource) (values map[string]string, withheld []string) {
	values = map[string]string{}
	for _, e := range r.Configs {
		from := e.ConfigSynonyms
		if len(from) == 0 {
			from = []kmsg.DescribeConfigsResponseResourceConfigConfigSynonym{{Name: e.Name, Value: e.Value, Source: e.Source}}
		}
		for _, s := range from {
			switch {
			case s.Source != source || s.Name != e.Name:
			case e.IsSensitive:
				withheld = append(withheld, e.Name)
			case s.Value != nil:
				values[e.Name] = *s.Value
			}
		}
	}
	return values, withheld
}

// checkRunningSettings looks at the dynamic settings, and at those that a broker was started with.
func (c *checker) checkRunningSettings(ctx context.Context) error {
	name := "" // the cluster's defaults
	if slices.Contains(c.brokers, c.cfg.NodeID) {
		name = fmt.Sprint(c.cfg.NodeID)
	}
	switch broker := c.cfg.HasRole(config.RoleBroker); {
	case broker && name == "":
		c.add(block, "node %d is not a running broker of this cluster", c.cfg.NodeID)
	case !broker && name != "":
		c.add(block, "node %d is a broker, but process.roles lacks broker", c.cfg.NodeID)
	}
	resources, err := c.describe(ctx, kmsg.ConfigResourceTypeBroker, name)
	for _, r := range resources {
		if c.stored == nil {
			c.checkDescribed(r)
		}
		if name != "" {
			c.compareStatic(r)
			c.compareDefaults(r)
		}
	}
	return err
}

// checkDescribed checks the dynamic settings that a broker shows, if its directories were not read.
func (c *checker) checkDescribed(r resource) {
	own, ownWithheld := layer(r, kmsg.ConfigSourceDynamicBrokerConfig)
	defaults, withheld := layer(r, kmsg.ConfigSourceDynamicDefaultBrokerConfig)
	for _, key := range ownWithheld {
		if why := c.cfg.NotApplied(key); why != "" {
			c.add(warn, "dynamic configuration: %s has no effect: %s", key, why)
		} else {
			withheld = append(withheld, key)
		}
	}
	c.addList(warn, "dynamic listener and security settings were not checked, because the broker withholds values", withheld)
	c.checkDynamic(config.Layers{Node: c.cfg, Broker: own, Cluster: defaults}, len(withheld) == 0)
}

// checkDynamic names the dynamic settings without effect and, if the layers are complete, loads them.
func (c *checker) checkDynamic(layers config.Layers, complete bool) {
	failed := layers.Resolve().Failed()
	for _, key := range slices.Sorted(maps.Keys(failed)) {
		c.add(block, "dynamic configuration: cannot resolve %s: %v", key, failed[key])
	}
	layers = layers.Resolved()
	if reason := layers.LoweredMinISR(); reason != "" {
		c.add(warn, "%s", reason)
	}
	for _, i := range slices.Concat(layers.Ignored(config.ClusterLevel), layers.Ignored(config.BrokerLevel)) {
		value, counts := layers.At(config.BrokerLevel, i.Key)
		file, _ := c.cfg.Lookup(i.Key)
		switch {
		case !counts || i.Status != config.Invalid || c.cfg.NotApplied(i.Key) == "":
			stored := layers.Stored(config.ClusterLevel)[i.Key] + "," + layers.Stored(config.BrokerLevel)[i.Key]
			c.add(severityOf(i.Key, stored), "dynamic configuration: %s%s", describeIgnored(i), lossOf(i.Key, stored))
		case c.cfg.HasRole(config.RoleBroker) && config.Lookup(config.ScopeNode, i.Key) != nil && value != file:
			// Kafka 4.4 applies these keys if they are in the snapshot that a broker starts from.
			c.add(block, "dynamic configuration: %s differs from the file, and Kafka may be using either value; "+
				"Ottla uses the file's. Put the right one into the file, and delete the dynamic one", i.Key)
		default:
			c.add(warn, "dynamic configuration: %s", describeIgnored(i))
		}
	}
	if complete && len(layers.Broker)+len(layers.Cluster) > 0 {
		c.collect(func(e env.Env, _ *slog.Logger) error { return node.CheckDynamicSettings(e, layers) })
	}
}

// differs reports whether Ottla would use another value than the running broker does.
func (c *checker) differs(key, running string) bool {
	d := config.BrokerDef(key)
	if d == nil || d.Status == config.NotApplicable || key == "broker.id" { // Kafka copies node.id to it
		return false
	}
	ours, _ := c.cfg.Lookup(key)
	if e, given := c.cfg.Given(key); given {
		ours = e.Value
	}
	canonical := func(text string) string {
		if v, err := d.Parse(text); err == nil {
			return v
		}
		return text
	}
	return config.Redact(key, canonical(ours)) != config.Redact(key, canonical(running))
}

// identityKeys decide whose data a node serves, and to whom.
var identityKeys = []string{"log.dir", "log.dirs", "metadata.log.dir", "authorizer.class.name", "remote.log.storage.system.enable"}

// compareStatic finds edits since the broker's start, and overrides that the check was not given.
func (c *checker) compareStatic(r resource) {
	running, _ := layer(r, kmsg.ConfigSourceDefaultConfig)
	maps.DeleteFunc(running, func(key, _ string) bool { _, given := c.cfg.Given(key); return !given })
	static, _ := layer(r, kmsg.ConfigSourceStaticBrokerConfig)
	maps.Copy(running, static)
	for _, e := range r.Configs {
		if _, given := c.cfg.Given(e.Name); given && e.Value == nil && !e.IsSensitive {
			running[e.Name] = ""
		}
	}
	for _, key := range slices.Sorted(maps.Keys(running)) {
		switch {
		case !c.differs(key, running[key]):
		case slices.Contains(identityKeys, key):
			c.add(block, "%s differs from the value that the broker was started with: change it before or after the migration", key)
		default:
			c.add(change, "%s differs from the value that the broker was started with", key)
		}
	}
}

// compareDefaults finds the defaults in use that have changed since the broker's release.
func (c *checker) compareDefaults(r resource) {
	slices.SortFunc(r.Configs, func(a, b kmsg.DescribeConfigsResponseResourceConfig) int { return strings.Compare(a.Name, b.Name) })
	for _, e := range r.Configs {
		d := config.Lookup(config.ScopeNode, e.Name)
		if _, given := c.cfg.Given(e.Name); given || d == nil || d.Status != config.Effective {
			continue
		}
		if e.Source == kmsg.ConfigSourceDefaultConfig && e.Value != nil && c.differs(e.Name, *e.Value) {
			c.add(change, "the default of %s changes from %q to %q", e.Name, *e.Value, c.cfg.String(e.Name))
		}
	}
}
