package configs

import (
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
func (m *Manager) CheckPolicy(res Resource, changes []metadata.Versioned) error {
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
		if err := policy.CheckChange(res.Name, change); err != nil {
			return err
		}
	}
	return nil
}

// validatePolicySetting checks a new value of one of the policy's own settings. No broker has checked
// a request that was sent to a controller, or that Kafka or an earlier release has forwarded.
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
