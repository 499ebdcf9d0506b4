package migrate

import "strings"

// lossOf says what stops working because Ottla does not load the class that a setting names. It is
// empty unless the cluster's users or operators depend on the plugin.
func lossOf(key, value string) string {
	switch {
	case strings.TrimSpace(value) == "":
		return ""
	case key == "create.topic.policy.class.name":
		return "; once a controller runs Ottla, clients can create topics that the policy rejects. " +
			"Restate its rules with the settings ottla.topic.policy.*, or restrict Create with ACLs"
	case key == "alter.config.policy.class.name":
		return "; once a controller runs Ottla, clients can store settings that the policy rejects. " +
			"Restate its rules with ottla.topic.policy.config.ranges and ottla.topic.protected.regex, or restrict AlterConfigs with ACLs"
	case key == "client.quota.callback.class":
		return "; the plugin's limits end. Set client quotas with ottla configs"
	case key == "metric.reporters" && strings.Contains(value, "CruiseControlMetricsReporter"):
		return "; Cruise Control gets no metrics from this broker, so it cannot plan moves. Use ottla rebalance"
	}
	return ""
}

// severityOf rates a setting that has no effect.
func severityOf(key, value string) severity {
	if lossOf(key, value) != "" {
		return warn
	}
	return change
}
