package configs

import (
	"iter"
	"slices"
	"strconv"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/topicpolicy"
)

// inheritedKeys are the topic settings whose defaults can delete the records of a protected topic.
var inheritedKeys = []string{"retention.ms", "retention.bytes", "cleanup.policy"}

// dynamicSettings looks up a setting of a topic, or a dynamic setting of one broker or of all.
type dynamicSettings func(res Resource, key string) (string, bool)

// inherited returns what a topic without its own value gets for a setting: one value for each registered broker. A
// value is nil if it comes from a file that the controller does not know. So is the only one of a cluster without brokers.
func (m *Manager) inherited(key string, dynamic dynamicSettings) []*string {
	if m.files.Len() == 0 {
		return []*string{inheritedOn(Resource{Broker, ClusterDefault}, nil, key, dynamic)}
	}
	var values []*string
	for id, file := range m.files.All() {
		values = append(values, inheritedOn(Resource{Broker, strconv.Itoa(int(id))}, file, key, dynamic))
	}
	return values
}

func inheritedOn(broker Resource, file brokerFile, key string, dynamic dynamicSettings) *string {
	synonyms := config.TopicSynonyms(key)
	for _, res := range []Resource{broker, {Broker, ClusterDefault}} {
		for _, synonym := range synonyms {
			if value, isSet := dynamic(res, synonym.NodeKey); isSet {
				return new(synonym.Convert(config.Trim(value)))
			}
		}
	}
	if file == nil {
		return nil
	}
	for _, synonym := range synonyms {
		if value, isSet := file[synonym.NodeKey]; isSet {
			return new(synonym.Convert(value))
		}
	}
	return new(config.Lookup(config.ScopeTopic, key).Default)
}

// checkDefaults refuses a change of brokers' settings that could cost a protected topic records. pending has the
// records of the request's earlier resources, which take effect together with the changes.
func (m *Manager) checkDefaults(changes, pending []metadata.Versioned, topics iter.Seq[string]) error {
	policy, proposed := m.Policy(), m.withChanges(slices.Concat(pending, changes))
	for _, key := range inheritedKeys {
		change := topicpolicy.DefaultChange{Key: key, Old: m.inherited(key, m.brokerValue), New: m.inherited(key, proposed)}
		if change.IsHarmless() {
			continue
		}
		for topic := range topics {
			if policy.Protects(topic) && dependsOnDefault(topic, key, proposed) {
				return change.Refusal(topic)
			}
		}
	}
	return nil
}

// PinInherited returns the records that keep a broker's new file from deleting the records of protected topics, at most
// limit of them. For example, the broker restarts with a lower log.retention.hours. Nobody is there to be refused, so each
// protected topic that inherits the retention gets the earlier value as its own. isRunning says that the broker's
// process is registered already.
func (m *Manager) PinInherited(broker int32, fileText string, isRunning bool, topics iter.Seq[string], limit int) (records []metadata.Versioned) {
	after := decodeFile(fileText)
	if after == nil {
		return nil
	}
	policy, res := m.Policy(), Resource{Broker, strconv.Itoa(int(broker))}
	for _, key := range inheritedKeys {
		if isRunning && key == "cleanup.policy" {
			continue // the broker's logs are kept by that policy already, so another one would delete records
		}
		old, next := m.earlierValue(broker, key), inheritedOn(res, after, key, m.brokerValue)
		change := topicpolicy.DefaultChange{Key: key, Old: []*string{old}, New: []*string{next}}
		if old == nil || change.IsHarmless() {
			continue
		}
		value := m.pinnedValue(broker, key, *old)
		for topic := range topics {
			if len(records) < limit && policy.Protects(topic) && dependsOnDefault(topic, key, m.value) {
				records = append(records, Record(Resource{Topic, topic}, key, value, true))
			}
		}
	}
	return records
}

// pinnedValue returns the value that a protected topic gets in place of old, the earlier default of a broker. It holds
// on all brokers, so a retention is the longest of theirs, and has no limit if another broker's is unknown.
func (m *Manager) pinnedValue(broker int32, key, old string) string {
	for id, file := range m.files.All() {
		isUnknown := inheritedOn(Resource{Broker, strconv.Itoa(int(id))}, file, key, m.brokerValue) == nil
		if isUnknown && id != broker && key != "cleanup.policy" {
			return "-1"
		}
	}
	return topicpolicy.Longest(key, old, m.inherited(key, m.brokerValue))
}

// earlierValue returns the default with which a broker's new file is compared: the broker's own, if the controller knows
// it, or else the longest that another broker is known to use. It returns nil if there is no such value.
func (m *Manager) earlierValue(broker int32, key string) *string {
	file, _ := m.files.Get(broker)
	if own := inheritedOn(Resource{Broker, strconv.Itoa(int(broker))}, file, key, m.brokerValue); own != nil {
		return own
	}
	known := slices.DeleteFunc(m.inherited(key, m.brokerValue), func(value *string) bool { return value == nil })
	if len(known) == 0 {
		return nil
	}
	return new(topicpolicy.Longest(key, *known[0], known))
}

// dependsOnDefault reports whether the default of one of inheritedKeys decides which records a topic keeps.
func dependsOnDefault(topic, key string, dynamic dynamicSettings) bool {
	if config.HasStateDefaults(topic) {
		return false
	}
	res := Resource{Topic, topic}
	_, hasOwn := dynamic(res, key)
	cleanupPolicy, hasOwnPolicy := dynamic(res, "cleanup.policy")
	return !hasOwn && (!hasOwnPolicy || strings.Contains(cleanupPolicy, "delete"))
}

// withChanges returns the settings as they are after some ConfigRecords.
func (m *Manager) withChanges(changes []metadata.Versioned) dynamicSettings {
	type setting struct {
		res Resource
		key string
	}
	changed := map[setting]*string{}
	for _, v := range changes {
		r := v.Record.(*metadata.ConfigRecord)
		changed[setting{Resource{r.ResourceType, r.ResourceName}, r.Name}] = r.Value
	}
	return func(res Resource, key string) (string, bool) {
		value, isChanged := changed[setting{res, key}]
		switch {
		case !isChanged && res.Type == Broker:
			return m.brokerValue(res, key)
		case !isChanged:
			return m.value(res, key)
		case value == nil:
			return "", false
		}
		return *value, res.Type != Broker || m.isApplied(key, *value)
	}
}
