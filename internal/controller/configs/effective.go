package configs

import (
	"strconv"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/protocol"
)

// Sources of a value, as DescribeConfigs numbers them, from the highest precedence to the lowest.
const (
	sourceTopic          = 1
	sourceDynamicBroker  = 2
	sourceClusterDefault = 3
	sourceStatic         = 4
	sourceDefault        = 5
)

// MinISR returns a topic's effective min.insync.replicas.
func (m *Manager) MinISR(topic string) int {
	n, err := strconv.Atoi(strings.TrimSpace(m.topicValue(topic, minISRKey)))
	if err != nil {
		return 1
	}
	return n
}

// UncleanElectionEnabled returns a topic's effective unclean.leader.election.enable.
func (m *Manager) UncleanElectionEnabled(topic string) bool {
	return strings.EqualFold(strings.TrimSpace(m.topicValue(topic, uncleanElectionKey)), "true")
}

// DescribeNewTopic returns the effective settings of a topic that is created with the given
// overrides, sorted by name.
func (m *Manager) DescribeNewTopic(topic string, overrides []Alteration) []protocol.CreateTopicsResponseCreatableTopicConfigs {
	override := func(key string) (string, bool) {
		for _, a := range overrides {
			if a.Key == key {
				return *a.Value, true
			}
		}
		return "", false
	}
	defs := config.Defs(config.ScopeTopic)
	list := make([]protocol.CreateTopicsResponseCreatableTopicConfigs, 0, len(defs))
	for _, def := range defs {
		if _, ok := override(def.Name); def.Internal && !ok {
			continue
		}
		entry := protocol.NewCreateTopicsResponseCreatableTopicConfigs()
		entry.Name, entry.IsSensitive = def.Name, def.Sensitive()
		entry.Value, entry.ConfigSource = m.effective(topic, def, override)
		if entry.IsSensitive {
			entry.Value = nil
		}
		list = append(list, entry)
	}
	return list
}

// topicValue returns the effective value of a topic's setting, or "" if that is null.
func (m *Manager) topicValue(topic, key string) string {
	res := Resource{Topic, topic}
	v, _ := m.effective(topic, config.Lookup(config.ScopeTopic, key), func(key string) (string, bool) { return m.value(res, key) })
	if v == nil {
		return ""
	}
	return *v
}

// effective returns the value of a topic setting and the source of that value. override looks up
// the topic's own settings.
func (m *Manager) effective(topic string, def *config.Def, override func(key string) (string, bool)) (value *string, source int8) {
	if v, ok := override(def.Name); ok {
		return new(def.Canonical(v)), sourceTopic
	}
	if v, ok := config.StateDefault(topic, def.Name); ok {
		return &v, sourceDefault
	}
	// A topic setting falls back to the node settings that are its synonyms, such as
	// log.retention.hours for retention.ms. The layers are tried from the highest precedence down.
	synonyms := config.TopicSynonyms(def.Name)
	thisNode, allBrokers := Resource{Broker, strconv.Itoa(int(m.nodeID))}, Resource{Broker, ClusterDefault}
	for _, layer := range []struct {
		get    func(key string) (string, bool)
		source int8
	}{
		{func(key string) (string, bool) { return m.brokerValue(thisNode, key) }, sourceDynamicBroker},
		{func(key string) (string, bool) { return m.brokerValue(allBrokers, key) }, sourceClusterDefault},
		{m.static, sourceStatic},
	} {
		for _, synonym := range synonyms {
			if v, ok := layer.get(synonym.NodeKey); ok {
				v = synonym.Convert(def.Canonical(v))
				return &v, layer.source
			}
		}
	}
	if def.Null {
		return nil, sourceDefault
	}
	v := def.Default
	return &v, sourceDefault
}

// brokerValue returns a dynamic broker setting. It treats a value that is invalid, or that belongs
// to a read-only setting, as not set, because the brokers ignore such values too.
func (m *Manager) brokerValue(res Resource, key string) (string, bool) {
	v, ok := m.value(res, key)
	if !ok {
		return "", false
	}
	return v, m.isApplied(key, v)
}

// isApplied reports whether brokers apply a value as a dynamic setting.
func (m *Manager) isApplied(key, value string) bool {
	def := config.Lookup(config.ScopeNode, key)
	canonical, err := def.Parse(value)
	return err == nil && m.node.WhyIgnored(key, canonical) == nil && def.Dynamic != config.ReadOnly
}
