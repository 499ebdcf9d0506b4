package configs

import (
	"cmp"
	"fmt"
	"iter"
	"log/slog"
	"maps"
	"strconv"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/controller/features"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/timeline"
	"github.com/ottla-io/ottla/internal/topicpolicy"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Resource types, as the protocol numbers them.
const (
	Topic         int8 = 2
	Broker        int8 = 4
	BrokerLogger  int8 = 8
	ClientMetrics int8 = 16
	Group         int8 = 32
)

// ClusterDefault is the name of the Broker resource whose settings apply to all brokers.
const ClusterDefault = ""

// Settings that this package validates or reads specially.
const (
	minISRKey          = "min.insync.replicas"
	uncleanElectionKey = "unclean.leader.election.enable"
	cordonedDirsKey    = "cordoned.log.dirs"
)

// Resource is the owner of a set of settings (Kafka's ConfigResource).
type Resource struct {
	Type int8
	Name string
}

var typeNames = map[int8]string{
	Topic: "topic", Broker: "broker", BrokerLogger: "broker logger", ClientMetrics: "client metrics subscription", Group: "group",
}

// HasKnownType reports whether the protocol defines the resource's type.
func (r Resource) HasKnownType() bool { return typeNames[r.Type] != "" }

// String names the resource in messages, as in "topic orders".
func (r Resource) String() string {
	switch {
	case !r.HasKnownType():
		return fmt.Sprintf("resource %s of type %d", r.Name, r.Type)
	case r == Resource{Broker, ClusterDefault}:
		return "all brokers"
	}
	return typeNames[r.Type] + " " + r.Name
}

func compareResource(a, b Resource) int {
	return cmp.Or(cmp.Compare(a.Type, b.Type), cmp.Compare(a.Name, b.Name))
}

func scopeOf(resourceType int8) config.Scope {
	switch resourceType {
	case Topic:
		return config.ScopeTopic
	case Broker:
		return config.ScopeNode
	case Group:
		return config.ScopeGroup
	case ClientMetrics:
		return config.ScopeClientMetrics
	}
	return ""
}

// Manager holds all dynamic settings (Kafka's ConfigurationControlManager).
type Manager struct {
	// TopicID, if set, returns the id of a topic, or zero.
	TopicID func(name string) uuid.UUID

	logger      *slog.Logger
	registry    *timeline.Registry
	node        *config.Node // this controller's static configuration
	nodeID      int32
	features    *features.Manager
	checkExists func(Resource) error
	policy      topicpolicy.Cache

	byResource timeline.Map[Resource, timeline.Map[string, string]] // no entry for a resource without settings

	files  timeline.Map[int32, brokerFile] // of all registered brokers
	chosen *timeline.Value[brokerFile]     // see chooseFromFiles
}

// New returns a manager without settings. checkExists rejects changes to a topic or node that does
// not exist.
func New(logger *slog.Logger, registry *timeline.Registry, node *config.Node, nodeID int32, f *features.Manager,
	checkExists func(Resource) error) *Manager {
	return &Manager{
		logger: logger, registry: registry, node: node, nodeID: nodeID, features: f, checkExists: checkExists,
		byResource: timeline.NewMap[Resource, timeline.Map[string, string]](registry, compareResource),
		files:      timeline.NewOrderedMap[int32, brokerFile](registry), chosen: timeline.NewValue[brokerFile](registry, nil),
	}
}

// Replay sets a setting, or deletes it if the record's value is null.
func (m *Manager) Replay(r *metadata.ConfigRecord) {
	res := Resource{r.ResourceType, r.ResourceName}
	settings, ok := m.byResource.Get(res)
	switch {
	case r.Value != nil && !ok:
		settings = timeline.NewOrderedMap[string, string](m.registry)
		m.byResource.Put(res, settings)
		fallthrough
	case r.Value != nil:
		settings.Put(r.Name, *r.Value)
	case ok:
		settings.Delete(r.Name)
		if settings.Len() == 0 {
			m.byResource.Delete(res)
		}
	}
	m.logger.Debug("Replayed setting", "resource", res, "setting", describe(r))
}

// DeleteTopic drops the settings of a deleted topic. The metadata log has no ConfigRecords for
// this; the topic's RemoveTopicRecord implies it.
func (m *Manager) DeleteTopic(name string) { m.byResource.Delete(Resource{Topic, name}) }

// All iterates over the resources that have settings, each with a copy of them.
func (m *Manager) All() iter.Seq2[Resource, map[string]string] {
	return func(yield func(Resource, map[string]string) bool) {
		for res := range m.byResource.All() {
			if !yield(res, m.copyOf(res)) {
				return
			}
		}
	}
}

func (m *Manager) value(res Resource, key string) (string, bool) {
	if settings, ok := m.byResource.Get(res); ok {
		return settings.Get(key)
	}
	return "", false
}

func (m *Manager) copyOf(res Resource) map[string]string {
	if settings, ok := m.byResource.Get(res); ok {
		return maps.Collect(settings.All())
	}
	return map[string]string{}
}

// Uncordon returns the record that deletes a broker's cordon, or none if it has no cordon.
func (m *Manager) Uncordon(broker int32) []metadata.Versioned {
	res := Resource{Broker, strconv.Itoa(int(broker))}
	if _, isSet := m.value(res, cordonedDirsKey); !isSet {
		return nil
	}
	return []metadata.Versioned{Record(res, cordonedDirsKey, "", false /* isSet */)}
}

// Record returns a ConfigRecord that sets a value, or deletes the setting if isSet is false.
func Record(res Resource, key, value string, isSet bool) metadata.Versioned {
	rec := metadata.NewConfigRecord()
	rec.ResourceType, rec.ResourceName, rec.Name, rec.Value = res.Type, res.Name, key, nil
	if isSet {
		rec.Value = &value
	}
	return metadata.Versioned{Record: rec}
}

// Describe lists the ConfigRecords among records as name=value, for log messages. It hides secrets.
func Describe(records []metadata.Versioned) []string {
	var settings []string
	for _, v := range records {
		if r, ok := v.Record.(*metadata.ConfigRecord); ok {
			settings = append(settings, describe(r))
		}
	}
	return settings
}

func describe(r *metadata.ConfigRecord) string {
	def := config.Lookup(scopeOf(r.ResourceType), r.Name)
	if def == nil && r.ResourceType == Broker {
		def = config.Lookup(config.ScopeBrokerQuota, r.Name) // the replication throttles
	}
	switch {
	case r.Value == nil:
		return r.Name + "=[deleted]"
	case def == nil || def.Sensitive(): // an unknown setting may hold a password
		return r.Name + "=[hidden]"
	}
	return r.Name + "=" + config.Redact(r.Name, *r.Value)
}
