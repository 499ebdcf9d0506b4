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
	want := intro + referenceMarker + ownTable(t) + referenceTable("Node settings", ScopeNode) +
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

func isOwn(d *Def) bool {
	return strings.HasPrefix(d.Name, "ottla.") || (d.Scope == ScopeNode && d.Doc != "")
}

func ownTable(t *testing.T) string {
	var b strings.Builder
	b.WriteString("\n## Ottla's own settings\n\nThese are node settings, which Kafka ignores. " +
		"DescribeConfigs lists such a setting only if you have set it.\n\n" +
		"| Key | Type | Default | Update mode | What it does |\n|---|---|---|---|---|\n")
	for _, d := range Defs(ScopeNode) {
		if !isOwn(d) {
			continue
		}
		if d.Doc == "" {
			t.Errorf("%s has no description in the last column of own.tsv", d.Name)
		}
		kind, value := strings.ToLower(string(d.Type)), d.Default
		if d.Valid != "" {
			kind += " `" + d.Valid + "`"
		}
		if value != "" {
			value = "`" + value + "`"
		}
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s | %s |\n", d.Name, kind, value, d.Dynamic, d.Doc)
	}
	return b.String()
}

func referenceTable(title string, scope Scope) string {
	var b strings.Builder
	hasDocs := Defs(scope)[0].Doc != "" && scope != ScopeNode // these settings are all dynamic
	if hasDocs {
		fmt.Fprintf(&b, "\n## %s\n\nYou can change these settings at run time.\n\n"+
			"| Key | Type | Default | Status | What it does |\n|---|---|---|---|---|\n", title)
	} else {
		fmt.Fprintf(&b, "\n## %s\n\n| Key | Type | Default | Update mode | Status |\n|---|---|---|---|---|\n", title)
	}
	for _, d := range Defs(scope) {
		if isOwn(d) {
			continue
		}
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
		last := mode + " | " + status + d.Reason
		if hasDocs {
			last = status + d.Reason + " | " + d.Doc
		}
		fmt.Fprintf(&b, "| `%s` | %s | %s | %s |\n", d.Name, strings.ToLower(string(d.Type)), value, last)
	}
	return b.String()
}
