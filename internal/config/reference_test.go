package config

import (
	"flag"
	"fmt"
	"os"
	"strings"
	"testing"
)

var rewrite = flag.Bool("rewrite", false, "regenerate the tables of docs/configuration.md")

const (
	referencePath   = "../../docs/configuration.md"
	referenceMarker = "<!-- Generated from the settings table: go test ./internal/config -run Reference -rewrite -->\n"
)

// The tables of the configuration reference match the settings table.
func TestReferenceIsCurrent(t *testing.T) {
	page, err := os.ReadFile(referencePath)
	if err != nil {
		t.Fatal(err)
	}
	intro, _, _ := strings.Cut(string(page), referenceMarker)
	want := intro + referenceMarker + referenceTable("Node settings", ScopeNode) +
		referenceTable("Topic settings", ScopeTopic) + referenceTable("Group settings", ScopeGroup) +
		referenceTable("Replication throttles", ScopeBrokerQuota) +
		referenceTable("Client metrics subscriptions", ScopeClientMetrics)
	if *rewrite {
		if err := os.WriteFile(referencePath, []byte(want), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if string(page) != want {
		t.Error("docs/configuration.md is outdated: go test ./internal/config -run Reference -rewrite")
	}
}

func referenceTable(title string, scope Scope) string {
	var b strings.Builder
	fmt.Fprintf(&b, "\n## %s\n\n| Key | Type | Default | Update mode | Status |\n|---|---|---|---|---|\n", title)
	for _, d := range Defs(scope) {
		value, mode := d.Default, string(d.Dynamic)
		if value != "" && !d.Null && !d.Required {
			value = "`" + value + "`"
		}
		if scope != ScopeNode {
			mode = "dynamic"
		}
		status := map[Status]string{
			Effective: "effective", NotApplicable: "not applicable: ", Unsupported: "**unsupported**: ",
			Refused: "**unsupported, stops the start**: ",
		}[d.Status]
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s | %s%s |\n", d.Name, strings.ToLower(string(d.Type)), value, mode, status, d.Reason)
	}
	return b.String()
}
