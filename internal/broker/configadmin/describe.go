package configadmin

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/ottla-io/ottla/internal/broker/topics"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/controller/operation"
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
// documentation (KIP-569). Each config comes with its
// sources in order of precedence, and sensitive values are null.
//
// Errors by resource: UNKNOWN_TOPIC_OR_PARTITION, INVALID_TOPIC_EXCEPTION (an illegal name), and
// INVALID_REQUEST (another broker's id, an empty name). One resource of an unknown type fails all of
// them with INVALID_REQUEST.
func (m *Manager) DescribeConfigs(
	_ *rpc.Context, req *protocol.DescribeConfigsRequest, respond func(*protocol.DescribeConfigsResponse),
) {
	resp := protocol.NewDescribeConfigsResponse()
	d := describer{cfg: m.cfg, img: m.image(), levels: m.Levels, includeSynonyms: req.IncludeSynonyms}
	d.includeDocumentation = req.IncludeDocumentation
	d.layers = d.img.Configs.Layers(m.cfg)
	unknown := slices.IndexFunc(req.Resources, func(r protocol.DescribeConfigsRequestDescribeConfigsResource) bool {
		return !image.IsResourceType(r.ResourceType)
	})
	for _, r := range req.Resources {
		result := protocol.NewDescribeConfigsResponseDescribeConfigsResult()
		result.ResourceType, result.ResourceName = r.ResourceType, r.ResourceName
		d.keys = slices.Sorted(slices.Values(r.ConfigurationKeys))
		switch {
		case unknown >= 0:
			result.ErrorCode = kerr.InvalidRequest.Code
			result.ErrorMessage = new(fmt.Sprintf("the request has a resource of the unknown type %d", req.Resources[unknown].ResourceType))
		case m.MaxDescribed > 0 && d.cost > m.MaxDescribed:
			result.ErrorCode = kerr.InvalidRequest.Code
			result.ErrorMessage = new("the response would hold too many configs; describe fewer resources at once, or raise ottla.request.max.elements")
		default:
			d.describe(&result)
		}
		d.cost += costOf(result)
		resp.Results = append(resp.Results, result)
	}
	respond(resp)
}

// bytesPerConfig is the length of a name and a value that counts as one more config.
const bytesPerConfig = 256

// costOf returns how many configs a result counts as.
func costOf(result describedResource) (configs int) {
	for _, c := range result.Configs {
		size := len(c.Name)
		if c.Value != nil {
			size += len(*c.Value)
		}
		configs += 1 + size/bytesPerConfig*(1+len(c.Synonyms))
		if c.Documentation != nil {
			configs += len(*c.Documentation) / bytesPerConfig
		}
	}
	return configs
}

// describer describes resources from one image (Kafka's ConfigHelper).
type describer struct {
	cfg                  *config.Node
	img                  *image.Image
	layers               config.Layers
	levels               *logging.Levels
	includeSynonyms      bool
	includeDocumentation bool
	cost                 int      // of the response so far, in configs
	keys                 []string // the requested keys, sorted; empty for all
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
			d.describeTopic(r)
		}
	case image.ResourceBroker, image.ResourceBrokerLogger:
		isLogger := r.ResourceType == image.ResourceBrokerLogger
		idErr := validateNodeID(name, d.cfg.NodeID)
		switch {
		case name == "" && !isLogger:
			d.describeClusterDefaults(r)
		case idErr != nil:
			r.ErrorCode, r.ErrorMessage = operation.CodeAndMessage(idErr)
		case isLogger:
			d.describeLoggers(r)
		default:
			d.describeBroker(r)
		}
	case image.ResourceClientMetrics:
		if name == "" {
			fail(kerr.InvalidRequest, "the resource name is empty; name a client metrics subscription")
			return
		}
		d.describeClientMetrics(r)
	case image.ResourceGroup:
		if name == "" {
			fail(kerr.InvalidRequest, "the resource name is empty; give a group id")
			return
		}
		d.describeGroup(r)
	}
}

func (d *describer) describeTopic(r *describedResource) {
	topic := d.img.Configs.Topic(d.cfg, r.ResourceName)
	for _, def := range d.requestedDefs(config.ScopeTopic, topic.Own) {
		var synonyms []configSynonym
		value, ok := topic.Lookup(def.Name)
		_, overridden := topic.Own[def.Name]
		if overridden {
			synonyms = append(synonyms, synonym(def, def.Name, value, sourceTopic))
		}
		if fixed, isFixed := config.StateDefault(topic.Name, def.Name); isFixed && !overridden {
			synonyms = append(synonyms, synonym(def, def.Name, fixed, sourceDefault))
		} else if keys := config.TopicSynonyms(def.Name); len(keys) > 0 {
			synonyms = append(synonyms, d.nodeSynonyms(keys[0].NodeKey)...)
		}
		d.add(r, describedConfig{name: def.Name, def: def, value: value, hasValue: ok, synonyms: synonyms})
	}
}

func (d *describer) describeClusterDefaults(r *describedResource) {
	for _, name := range sortedKeys(d.layers.Cluster) {
		if value, ok := d.storedLookup(config.ClusterLevel)(name); ok && d.wants(name) {
			def := config.BrokerDef(name)
			d.add(r, describedConfig{
				name: name, def: def, value: value, hasValue: true, readOnly: readOnly(name),
				synonyms: []configSynonym{synonym(def, name, value, sourceCluster)},
			})
		}
	}
}

func (d *describer) describeBroker(r *describedResource) {
	valueByName := map[string]string{}
	for _, def := range config.Defs(config.ScopeNode) {
		if !def.Internal {
			valueByName[def.Name] = ""
		}
	}
	for _, e := range d.cfg.Originals() {
		if !d.cfg.HidesKey(e.Key) {
			valueByName[e.Key] = e.Value
		}
	}
	maps.Copy(valueByName, d.layers.Cluster)
	maps.Copy(valueByName, d.layers.Broker)
	for _, name := range sortedKeys(valueByName) {
		if !d.wants(name) {
			d.cost++ // it was collected and sorted all the same
			continue
		}
		def := config.BrokerDef(name)
		synonyms := d.nodeSynonyms(name)
		value, ok := valueByName[name], true
		if def != nil {
			value, ok = d.layers.Lookup(name)
		}
		if name == "broker.id" { // an alias of node.id, which is always set
			value, ok = strconv.Itoa(int(d.cfg.NodeID)), true
			synonyms = []configSynonym{synonym(def, name, value, sourceStatic), synonym(def, name, def.Default, sourceDefault)}
		}
		d.add(r, describedConfig{name: name, def: def, value: value, hasValue: ok, readOnly: readOnly(name), synonyms: synonyms})
	}
}

func (d *describer) describeClientMetrics(r *describedResource) {
	overrides := d.img.Configs.Get(image.ResourceClientMetrics, r.ResourceName)
	for _, def := range d.requestedDefs(config.ScopeClientMetrics, overrides) {
		value, ok := overrides[def.Name]
		value = def.Canonical(value)
		var synonyms []configSynonym
		if ok {
			synonyms = append(synonyms, synonym(def, def.Name, value, sourceClientMetrics))
		} else {
			value = def.Default
		}
		d.add(r, describedConfig{name: def.Name, def: def, value: value, hasValue: true, synonyms: synonyms})
	}
}

func (d *describer) describeGroup(r *describedResource) {
	overrides := d.img.Configs.Get(image.ResourceGroup, r.ResourceName)
	for _, def := range d.requestedDefs(config.ScopeGroup, overrides) {
		value, isSet := overrides[def.Name]
		value = def.Canonical(value)
		var synonyms []configSynonym
		if isSet {
			synonyms = append(synonyms, synonym(def, def.Name, value, sourceGroup))
		}
		if key := groupNodeKey(def.Name); key != "" {
			if !isSet {
				value, _ = d.layers.Lookup(key)
			}
			synonyms = append(synonyms, d.nodeSynonyms(key)...)
		} else {
			if !isSet {
				value = def.Default
			}
			synonyms = append(synonyms, synonym(def, def.Name, def.Default, sourceDefault))
		}
		d.add(r, describedConfig{name: def.Name, def: def, value: value, hasValue: true, synonyms: synonyms})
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

// requestedDefs returns the definitions of the requested configs of a scope. It includes an
// internal config only if that config is set.
func (d *describer) requestedDefs(s config.Scope, overrides map[string]string) []*config.Def {
	var out []*config.Def
	for _, def := range config.Defs(s) {
		_, isSet := overrides[def.Name]
		if s == config.ScopeGroup && def.Internal && !isSet {
			isSet = d.layers.Given(groupNodeKey(def.Name))
		}
		if (!def.Internal || isSet) && d.wants(def.Name) {
			out = append(out, def)
		}
	}
	return out
}

func (d *describer) wants(name string) bool {
	_, isRequested := slices.BinarySearch(d.keys, name)
	return len(d.keys) == 0 || isRequested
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

// nodeSynonyms returns every source that has a value for a broker config, in order of precedence.
// As in Kafka, the list starts at the first entry for key itself, which drops any earlier entries
// for equivalent keys. If no source has a value for key itself, the list is empty.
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
	add(d.storedLookup(config.BrokerLevel), sourceBroker)
	add(d.storedLookup(config.ClusterLevel), sourceCluster)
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

// storedLookup returns a function that looks up a dynamic config at one level, in the spelling in
// which it was stored. The function returns false if the key is not set, or if the broker ignores
// its value.
func (d *describer) storedLookup(level config.Level) func(string) (string, bool) {
	return func(key string) (string, bool) {
		_, ok := d.layers.At(level, key)
		return d.layers.Stored(level)[key], ok
	}
}

// sensitive reports whether a value must be hidden: it is a password, or its key is unknown.
func sensitive(def *config.Def) bool { return def == nil || def.Sensitive() }

// readOnly reports whether DescribeConfigs marks a broker config as read-only. As in Kafka, that
// includes keys with a listener prefix, although they can be altered.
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

// describedConfig is what a response reports about one config.
type describedConfig struct {
	name     string
	def      *config.Def // nil for an unknown key
	value    string
	hasValue bool // if false, the response has a null value
	readOnly bool
	synonyms []configSynonym // in order of precedence
}

// add appends a config to the result for a resource.
func (d *describer) add(r *describedResource, in describedConfig) {
	c := protocol.NewDescribeConfigsResponseDescribeConfigsResourceResult()
	c.Name, c.ReadOnly, c.IsSensitive = in.name, in.readOnly, sensitive(in.def)
	c.ConfigSource, c.ConfigType, c.Documentation = sourceDefault, configType(in.def), nil
	if in.hasValue && !c.IsSensitive {
		c.Value = new(config.Redact(in.name, in.value))
	} else {
		c.Value = nil
	}
	if len(in.synonyms) > 0 {
		c.ConfigSource = in.synonyms[0].Source
	}
	if d.includeDocumentation && in.def != nil {
		c.Documentation = new(in.def.Documentation())
	}
	if d.includeSynonyms {
		c.Synonyms = in.synonyms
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
