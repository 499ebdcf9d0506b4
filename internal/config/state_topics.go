package config

// statePolicies has the cleanup.policy of each topic in which the cluster keeps its own state.
var statePolicies = map[string]string{
	"__consumer_offsets":    "compact",
	"__transaction_state":   "compact",
	"__share_group_state":   "delete", // its coordinator deletes the records that it no longer needs
	"__remote_log_metadata": "delete",
}

// DeadLetters is the internal topic of the share groups' dead letters. Clients decide how fast it grows, so it is no
// cluster state, which may use all of a disk's reserve.
const DeadLetters = "__share_dead_letters"

// deadLetterRetentionMs is 30 days. There is no limit in bytes, with which one group could evict the letters of the others.
const deadLetterRetentionMs = "2592000000"

// HasStateDefaults reports whether StateDefault applies to a topic.
func HasStateDefaults(topic string) bool { return HoldsClusterState(topic) || topic == DeadLetters }

// HoldsClusterState reports whether the cluster keeps its own state in a topic.
func HoldsClusterState(topic string) bool { return statePolicies[topic] != "" }

// StateDefault returns the default of a setting that could delete the cluster's own state. It takes the place of the
// node's settings, which are meant for the users' topics. ok is false for all other topics and settings.
func StateDefault(topic, key string) (value string, ok bool) {
	switch {
	case !HasStateDefaults(topic):
		return "", false
	case topic == DeadLetters && key == "cleanup.policy":
		return "delete", true
	case topic == DeadLetters && key == "retention.ms":
		return deadLetterRetentionMs, true
	}
	switch key {
	case "cleanup.policy":
		return statePolicies[topic], true
	case "retention.ms", "retention.bytes":
		return "-1", true
	case "local.retention.ms", "local.retention.bytes":
		return "-2", true
	}
	return "", false
}
