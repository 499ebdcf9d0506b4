package migrate

import "strings"

// lossOf says what stops working because Ottla does not load the class that a setting names. It is
// empty unless the cluster's users or operators depend on the plugin.
func lossOf(key, value string) string {
	switch {
	case strings.TrimSpace(value) == "":
		return ""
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
