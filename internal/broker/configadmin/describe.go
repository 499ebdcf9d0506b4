package configadmin

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/ottla-io/ottla/internal/broker/topics"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/logging"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

type (
	describedResource = protocol.DescribeConfigsResponseDescribeConfigsResult
	configSynonym     = protocol.DescribeConfigsResponseDescribeConfigsSynonym
)

// The values of ConfigSource in a response.
const (
	sourceTopic         int8 = 1
	sourceBroker        int8 = 2 // set for this broker at run time
	sourceCluster       int8 = 3 // set for all brokers at run time
	sourceStatic        int8 = 4 // the properties file
	sourceDefault       int8 = 5
	sourceLogger        int8 = 6
	sourceClientMetrics int8 = 7
	sourceGroup         int8 = 8
)

// DescribeConfigs handles API key 32, versions 1–4. v1 adds synonyms (KIP-226). v3 adds types and
// documentation (KIP-569); the documentation is always null here. Each config comes with its
// sources in order of precedence, and sensitive values are null.
//
// Errors by resource: UNKNOWN_TOPIC_OR_PARTITION, INVALID_TOPIC_EXCEPTION (an illegal name), and
// INVALID_REQUEST (another broker's id, an empty name, an unknown resource type).
func (m *Manager) DescribeConfigs(
	_ *rpc.Context, req *protocol.DescribeConfigsRequest, respond func(*protocol.DescribeConfigsResponse),
) {
	resp := protocol.NewDescribeConfigsResponse()
	d := describer{cfg: m.cfg, img: m.image(), levels: m.Levels, includeSynonyms: req.IncludeSynonyms}
	d.layers = d.img.Configs.Layers(m.cfg)
	described := 0
	for _, r := range req.Resources {
		result := protocol.NewDescribeConfigsResponseDescribeConfigsResult()
		result.ResourceType, result.ResourceName = r.ResourceType, r.ResourceName
		d.keys = r.ConfigurationKeys
		if m.MaxDescribed > 0 && described > m.MaxDescribed {
			result.ErrorCode = kerr.InvalidRequest.Code
			result.ErrorMessage = new("the response would hold too many configs; describe fewer resources at once")
		} else {
			d.describe(&result)
		}
		described += len(result.Configs)
		resp.Results = append(resp.Results, result)
	}
	respond(resp)
}

// describer describes resources from one image (Kafka's ConfigHelper).
type describer struct {
	cfg             *config.Node
	img             *image.Image
	layers          config.Layers
	levels          *logging.Levels
	includeSynonyms bool
	keys            []string // the requested keys; empty for all
}

func (d *describer) describe(r *describedResource) {
	name := r.ResourceName
	fail := func(e *kerr.Error, format string, args ...any) {
		message := fmt.Sprintf(format, args...)
		r.ErrorCode, r.ErrorMessage = e.Code, &message
	}
	switch r.ResourceType {
	case image.ResourceTopic:
		switch {
		case !topics.IsLegalName(name):
			fail(kerr.InvalidTopicException, "%s", topics.ValidateName(name))
		case d.img.Topics.ByName(name) == nil:
			r.ErrorCode = kerr.UnknownTopicOrPartition.Code
		default:
			d.topic(r)
		}
	case image.ResourceBroker, image.ResourceBrokerLogger:
		logger := r.ResourceType == image.ResourceBrokerLogger
		idErr := validateNodeID(name, d.cfg.NodeID)
		switch {
		case name == "" && !logger:
			d.cluster(r)
		case idErr != nil:
			fail(idErr.code, "%s", idErr.message)
		case logger:
			d.loggers(r)
		default:
			d.broker(r)
		}
	case image.ResourceClientMetrics:
		if name == "" {
			fail(kerr.InvalidRequest, "the resource name is empty; name a client metrics subscription")
			return
		}
		d.clientMetrics(r)
	case image.ResourceGroup:
		if name == "" {
			fail(kerr.InvalidRequest, "the resource name is empty; give a group id")
			return
		}
		d.group(r)
	default:
		fail(kerr.InvalidRequest, "resource %q: this API cannot describe resources of type %d", name, r.ResourceType)
	}
}

func (d *describer) topic(r *describedResource) {
	topic := d.img.Configs.Topic(d.cfg, r.ResourceName)
	for _, def := range d.defs(config.ScopeTopic, topic.Own) {
		var synonyms []configSynonym
		value, ok := topic.Lookup(def.Name)
		if _, overridden := topic.Own[def.Name]; overridden {
			synonyms = append(synonyms, synonym(def, def.Name, value, sourceTopic))
		}
		if keys := config.TopicSynonyms(def.Name); len(keys) > 0 {
			synonyms = append(synonyms, d.nodeSynonyms(keys[0].NodeKey)...)
		}
		d.add(r, def.Name, def, value, ok, false, synonyms)
	}
}

func (d *describer) cluster(r *describedResource) {
	for _, name := range sortedKeys(d.layers.Cluster) {
		if value, ok := d.stored(config.ClusterLevel)(name); ok && d.wants(name) {
			def := config.BrokerDef(name)
			d.add(r, name, def, value, true, readOnly(name), []configSynonym{synonym(def, name, value, sourceCluster)})
		}
	}
}

func (d *describer) broker(r *describedResource) {
	names := map[string]string{}
	for _, def := range config.Defs(config.ScopeNode) {
		if !def.Internal {
			names[def.Name] = ""
		}
	}
	for _, e := range d.cfg.Originals() {
		names[e.Key] = e.Value
	}
	for _, m := range []map[string]string{d.layers.Cluster, d.layers.Broker} {
		for name, value := range m {
			names[name] = value
		}
	}
	for _, name := range sortedKeys(names) {
		if !d.wants(name) {
			continue
		}
		def := config.BrokerDef(name)
		synonyms := d.nodeSynonyms(name)
		value, ok := names[name], true
		if def != nil {
			value, ok = d.layers.Lookup(name)
		}
		if name == "broker.id" { // an alias of node.id, which is always set
			value, ok = strconv.Itoa(int(d.cfg.NodeID)), true
			synonyms = []configSynonym{synonym(def, name, value, sourceStatic), synonym(def, name, def.Default, sourceDefault)}
		}
		d.add(r, name, def, value, ok, readOnly(name), synonyms)
	}
}

func (d *describer) clientMetrics(r *describedResource) {
	overrides := d.img.Configs.Get(image.ResourceClientMetrics, r.ResourceName)
	for _, def := range d.defs(config.ScopeClientMetrics, overrides) {
		value, ok := overrides[def.Name]
		value = def.Canonical(value)
		var synonyms []configSynonym
		if ok {
			synonyms = append(synonyms, synonym(def, def.Name, value, sourceClientMetrics))
		} else {
			value = def.Default
		}
		d.add(r, def.Name, def, value, true, false, synonyms)
	}
}

func (d *describer) group(r *describedResource) {
	overrides := d.img.Configs.Get(image.ResourceGroup, r.ResourceName)
	for _, def := range d.defs(config.ScopeGroup, overrides) {
		value, set := overrides[def.Name]
		value = def.Canonical(value)
		var synonyms []configSynonym
		if set {
			synonyms = append(synonyms, synonym(def, def.Name, value, sourceGroup))
		}
		if key := groupNodeKey(def.Name); key != "" {
			if !set {
				value, _ = d.layers.Lookup(key)
			}
			synonyms = append(synonyms, d.nodeSynonyms(key)...)
		} else {
			if !set {
				value = def.Default
			}
			synonyms = append(synonyms, synonym(def, def.Name, def.Default, sourceDefault))
		}
		d.add(r, def.Name, def, value, true, false, synonyms)
	}
}

// groupNodeKey returns the broker config that is the default of a group config, or "".
func groupNodeKey(name string) string {
	if name == "streams.assignor.name" {
		return "group.streams.assignors"
	}
	if key := "group." + name; config.Lookup(config.ScopeNode, key) != nil {
		return key
	}
	return ""
}

// defs returns the requested configs of a scope. An internal config is described only if it is set.
func (d *describer) defs(s config.Scope, overrides map[string]string) []*config.Def {
	var out []*config.Def
	for _, def := range config.Defs(s) {
		_, set := overrides[def.Name]
		if s == config.ScopeGroup && def.Internal && !set {
			set = d.layers.Given(groupNodeKey(def.Name))
		}
		if (!def.Internal || set) && d.wants(def.Name) {
			out = append(out, def)
		}
	}
	return out
}

func (d *describer) wants(name string) bool {
	return len(d.keys) == 0 || slices.Contains(d.keys, name)
}

// unitVariants are broker configs that express one value in different units, each group in order of
// precedence.
var unitVariants = [][]string{
	{"log.roll.ms", "log.roll.hours"},
	{"log.roll.jitter.ms", "log.roll.jitter.hours"},
	{"log.retention.ms", "log.retention.minutes", "log.retention.hours"},
}

// nodeKeys returns the keys that can supply the value of a broker config, in order of precedence.
func nodeKeys(key string) []string {
	for _, g := range unitVariants {
		if slices.Contains(g, key) {
			return g
		}
	}
	switch {
	case key == "log.flush.interval.ms":
		return []string{key, "log.flush.scheduler.interval.ms"}
	case strings.HasPrefix(key, "listener.name."):
		parts := strings.SplitN(key, ".", 4)
		if len(parts) == 4 {
			return []string{key, parts[3]}
		}
	}
	return []string{key}
}

// nodeSynonyms returns every source of a broker config, in order of precedence. As in Kafka, the
// list starts at the key's own first entry, so a key without any value has no synonyms.
func (d *describer) nodeSynonyms(key string) []configSynonym {
	var out []configSynonym
	keys := nodeKeys(key)
	add := func(get func(string) (string, bool), source int8) {
		for _, k := range keys {
			if v, ok := get(k); ok {
				out = append(out, synonym(config.BrokerDef(key), k, v, source))
			}
		}
	}
	add(d.stored(config.BrokerLevel), sourceBroker)
	add(d.stored(config.ClusterLevel), sourceCluster)
	add(func(k string) (string, bool) { e, ok := d.cfg.Given(k); return e.Value, ok }, sourceStatic)
	add(func(k string) (string, bool) {
		def := config.Lookup(config.ScopeNode, k)
		if def == nil || def.Null || def.Required {
			return "", false
		}
		return def.Default, true
	}, sourceDefault)
	i := slices.IndexFunc(out, func(s configSynonym) bool { return s.Name == key })
	if i < 0 {
		return nil
	}
	return out[i:]
}

// stored returns a lookup of dynamic configs as they were written. It omits those that the broker
// ignores.
func (d *describer) stored(level config.Level) func(string) (string, bool) {
	return func(key string) (string, bool) {
		_, ok := d.layers.At(level, key)
		return d.layers.Stored(level)[key], ok
	}
}

// sensitive reports whether a value must be hidden: it is a password, or its key is unknown.
func sensitive(def *config.Def) bool { return def == nil || def.Sensitive() }

// readOnly is true for keys with a listener prefix, as in Kafka, although they can be altered.
func readOnly(key string) bool {
	def := config.BrokerDef(key)
	return def == nil || def.Name != key || def.Dynamic == config.ReadOnly
}

func synonym(def *config.Def, name, value string, source int8) configSynonym {
	s := configSynonym{Name: name, Source: source}
	if !sensitive(def) {
		s.Value = new(config.Redact(name, value))
	}
	return s
}

// add appends a config to the result. Its value is null unless hasValue is set.
func (d *describer) add(
	r *describedResource, name string, def *config.Def, value string, hasValue, readOnly bool, synonyms []configSynonym,
) {
	c := protocol.NewDescribeConfigsResponseDescribeConfigsResourceResult()
	c.Name, c.ReadOnly, c.IsSensitive = name, readOnly, sensitive(def)
	c.ConfigSource, c.ConfigType, c.Documentation = sourceDefault, configType(def), nil
	if hasValue && !c.IsSensitive {
		c.Value = new(config.Redact(name, value))
	} else {
		c.Value = nil
	}
	if len(synonyms) > 0 {
		c.ConfigSource = synonyms[0].Source
	}
	if d.includeSynonyms {
		c.Synonyms = synonyms
	}
	r.Configs = append(r.Configs, c)
}

// configType returns the protocol's number for a config's type, or 0 for an unknown config.
func configType(def *config.Def) int8 {
	if def == nil {
		return 0
	}
	order := []config.Type{
		config.TypeBoolean, config.TypeString, config.TypeInt, config.TypeShort, config.TypeLong,
		config.TypeDouble, config.TypeList, config.TypeClass, config.TypePassword,
	}
	return int8(slices.Index(order, def.Type) + 1)
}

func sortedKeys(m map[string]string) []string { return slices.Sorted(maps.Keys(m)) }
