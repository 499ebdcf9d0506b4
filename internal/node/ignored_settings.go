package node

import (
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
)

// ignoredStatic lists the static settings that have no effect. The Strimzi operator writes metric
// reporters that nobody can remove, so those do not count as unsupported where Ottla's own endpoint
// replaces them. The values stay as they are, because the operator compares them with its own.
func ignoredStatic(cfg *config.Node) []config.Ignored {
	ignored := cfg.Ignored()
	for i, setting := range ignored {
		isReporters := setting.Key == "metric.reporters" || setting.Key == "kafka.metrics.reporters"
		if isReporters && cfg.String("ottla.http.listener") != "" && !slices.ContainsFunc(cfg.List(setting.Key), isForeignReporter) {
			ignored[i].Status, ignored[i].Reason = config.NotApplicable, "Ottla serves its metrics on ottla.http.listener"
		}
	}
	return ignored
}

func isForeignReporter(class string) bool {
	return class != "org.apache.kafka.common.metrics.JmxReporter" && !strings.HasPrefix(class, "io.strimzi.kafka.metrics.")
}
