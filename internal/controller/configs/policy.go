package configs

import (
	"iter"
	"slices"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/topicpolicy"
)

// Policy returns the protection of topics, and the rules for them, that the cluster has now.
func (m *Manager) Policy() *topicpolicy.Policy {
	return m.policy.Get(func(key string) string { return m.Stored(Resource{Broker, ClusterDefault}, key) })
}

// CheckPolicy judges the records with which a client changes a resource. A mirror's changes of its
// topics do not come here, so that no rule stops a copy or a promotion halfway.
// pending has the records of the request's earlier resources, and topics the names of all topics.
func (m *Manager) CheckPolicy(res Resource, changes, pending []metadata.Versioned, topics iter.Seq[string]) error {
	if res.Type == Broker {
		return m.checkDefaults(changes, pending, topics)
	}
	if res.Type != Topic {
		return nil
	}
	policy := m.Policy()
	for _, v := range changes {
		r := v.Record.(*metadata.ConfigRecord)
		change := topicpolicy.Change{Key: r.Name, New: r.Value}
		if old, isSet := m.value(res, r.Name); isSet {
			change.Old = &old
		}
		if slices.Contains(inheritedKeys, r.Name) && policy.Protects(res.Name) {
			change.Inherited = m.inherited(r.Name, m.withChanges(pending))
		}
		if err := policy.CheckChange(res.Name, change); err != nil {
			return err
		}
	}
	return nil
}

// outlivesReplace reports whether a setting stays although the old AlterConfigs leaves it out. A client that replaces
// the brokers' defaults does not mean to end the protection of topics, or the rules for them. An empty value does that.
func outlivesReplace(res Resource, key string) bool {
	return res == Resource{Broker, ClusterDefault} && slices.Contains(config.TopicPolicyKeys[:], key)
}

// validatePolicySetting checks a new value of one of the policy's own settings. No broker has checked
// a request that was sent to a controller, or that Kafka has forwarded.
func validatePolicySetting(r *metadata.ConfigRecord) error {
	if r.ResourceType != Broker || r.Value == nil {
		return nil
	}
	level := config.BrokerLevel
	if r.ResourceName == ClusterDefault {
		level = config.ClusterLevel
	}
	if err := config.CheckTopicPolicy(level, r.Name, *r.Value); err != nil {
		return invalid(Resource{r.ResourceType, r.ResourceName}, "%v", err)
	}
	return nil
}
