package topicpolicy

import (
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/config"
)

const remoteLogMetadata = "__remote_log_metadata"

// partitionSettings has the setting from which each of the cluster's own topics takes its partition count.
var partitionSettings = map[string]string{
	"__consumer_offsets":  "offsets.topic.num.partitions",
	"__transaction_state": "transaction.state.log.num.partitions",
	"__share_group_state": "share.coordinator.state.topic.num.partitions",
	remoteLogMetadata:     "rlmm.config.remote.log.metadata.topic.num.partitions",
}

// IsOwnTopic reports whether the cluster keeps its own state, or the dead letters of share groups, in a topic.
func IsOwnTopic(name string) bool { return config.HasStateDefaults(name) }

const orExempt = ", or add the topic to " + config.ExemptTopicsKey

// Topic is a topic as a request would leave it.
type Topic struct {
	Name                 string
	Partitions, Replicas int
}

// CheckCreation refuses a new topic that breaks a rule. settings are its own, and must be valid.
func (p *Policy) CheckCreation(t Topic, settings map[string]string) error {
	if p.isExempt(t.Name) {
		return nil
	}
	if p.names != nil && !matches(p.names, t.Name) {
		return refuse(t.Name, "the name does not match %s=%s; choose a name that does"+orExempt, config.TopicNamesKey, shorten(p.names))
	}
	if err := p.checkSize(t, "ask for more replicas"); err != nil {
		return err
	}
	for _, key := range slices.Sorted(maps.Keys(settings)) {
		if err := p.checkRange(t.Name, key, settings[key]); err != nil {
			return err
		}
	}
	return nil
}

// CheckGrowth refuses more partitions that break a rule. It does not judge the name, which the topic
// has already. With any settings, it refuses them for the cluster's own topics: a key's
// partition follows from the count, so the brokers would no longer find what they have stored.
func (p *Policy) CheckGrowth(t Topic) error {
	if t.Name == remoteLogMetadata { // whose brokers go by the setting, and not by the topic
		return refuse(t.Name, "tiered storage stops unless the topic has as many partitions as %s says, and loses its segments if both change; "+
			"if the topic was created with another count and has never grown, set that to its count and restart the brokers", partitionSettings[t.Name])
	}
	if setting, isClusters := partitionSettings[t.Name]; isClusters {
		return refuse(t.Name, "with %d partitions, the brokers would look for their stored state in the wrong ones, and lose it; "+
			"spread its load with ottla rebalance, or mirror to a new cluster that has a higher %s", t.Partitions, setting)
	}
	if p.isExempt(t.Name) {
		return nil
	}
	return p.checkSize(t, "raise it first with ottla rebalance --replication-factor")
}

// isExempt reports whether the rules leave a topic alone. A user's topic can start with __ too, so
// the cluster's own topics are listed.
func (p *Policy) isExempt(topic string) bool {
	return IsOwnTopic(topic) || matches(p.exempt, topic)
}

func (p *Policy) checkSize(t Topic, moreReplicas string) error {
	switch {
	case t.Replicas < p.minReplicas:
		return refuse(t.Name, "replication factor %d is below %s=%d; %s"+orExempt, t.Replicas, config.MinReplicasKey, p.minReplicas, moreReplicas)
	case p.maxPartitions > 0 && t.Partitions > p.maxPartitions:
		return refuse(t.Name, "%d partitions are more than %s=%d; ask for fewer"+orExempt, t.Partitions, config.MaxPartitionsKey, p.maxPartitions)
	}
	return nil
}

func (p *Policy) checkRange(topic, key, value string) error {
	i := slices.IndexFunc(p.ranges, func(r config.Range) bool { return r.Key == key })
	if i < 0 || p.ranges[i].Contains(value) {
		return nil
	}
	if config.IsForEver(key, value) {
		value += " (for ever)"
	}
	return refuse(topic, "%s=%.40s is outside the range %s..%s of %s; choose a value within it"+orExempt,
		key, value, p.ranges[i].Low, p.ranges[i].High, config.ConfigRangesKey)
}
