package config

import (
	"strings"
	"testing"
)

func TestSettingsExplainThemselves(t *testing.T) {
	for _, scope := range []Scope{ScopeTopic, ScopeGroup, ScopeClientMetrics, ScopeNode} {
		for _, d := range Defs(scope) {
			text := d.Documentation()
			if (scope != ScopeNode && d.Doc == "") || text == "" || strings.Contains(text, "](") || strings.Contains(text, "`") {
				t.Errorf("%s %s needs a sentence in the last column of its table; it has %q", scope, d.Name, text)
			}
		}
	}
	for name, want := range map[string]string{
		"ottla.http.listener":            "The host:port of health checks and metrics, which are off without it.",
		"min.insync.replicas":            "The default of the topic setting min.insync.replicas. Type: int. Valid: [1,...]. Works as in Kafka.",
		"create.topic.policy.class.name": "Type: class. Unsupported: Ottla cannot load Java classes, so a controller does not start with it.",
	} {
		if got := Lookup(ScopeNode, name).Documentation(); got != want {
			t.Errorf("%s: %q, want %q", name, got, want)
		}
	}
}
