package manual

import (
	"io"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/cli"
	"github.com/ottla-io/ottla/internal/condition"
)

const runbookURL = "runbook_url: https://github.com/ottla-io/ottla/blob/main/docs/runbooks.md#"

var (
	inlineCommand = regexp.MustCompile("`(ottla [^`]+)`")
	conditionKind = regexp.MustCompile(`ottla_conditions\{kind="(\w+)"`)
	commandWord   = regexp.MustCompile(`^[a-z][a-z-]*$`)
)

// partsOf cuts a file at a separator. The keys are the rest of each separator's line.
func partsOf(t *testing.T, path, separator string) map[string]string {
	text, err := os.ReadFile(path)
	check(t, err)
	parts := map[string]string{}
	for _, part := range strings.Split(string(text), separator)[1:] {
		name, body, _ := strings.Cut(part, "\n")
		parts[name], _, _ = strings.Cut(body, "\n## ")
	}
	return parts
}

// Each condition has an alert, each alert links to its runbook, and each runbook has an alert.
func TestRunbooksMatchTheAlerts(t *testing.T) {
	rules, entries := partsOf(t, "../../monitoring/alerts.yml", "- alert: "), partsOf(t, docs+"runbooks.md", "\n### ")
	alerted := map[condition.Kind]bool{}
	for name, rule := range rules {
		if link := runbookURL + strings.ToLower(name) + "\n"; !strings.Contains(rule, link) {
			t.Errorf("the rule %s lacks the annotation %s", name, link)
		}
		if !inlineCommand.MatchString(entries[name]) {
			t.Errorf("docs/runbooks.md needs an entry %s with a first command", name)
		}
		if kind := conditionKind.FindStringSubmatch(rule); kind != nil {
			alerted[condition.Kind(kind[1])] = true
			if !strings.Contains(entries[name], "`"+kind[1]+"`") {
				t.Errorf("the runbook %s does not name its condition, %s", name, kind[1])
			}
		}
	}
	for name := range entries {
		if strings.HasPrefix(name, "Ottla") && rules[name] == "" {
			t.Errorf("the runbook %s has no alert", name)
		}
	}
	for _, d := range condition.Kinds {
		if !alerted[d.Kind] {
			t.Errorf("the condition %s has no alert", d.Kind)
		}
	}
}

// The commands in the runbooks' sentences exist, with their flags.
func TestRunbooksNameRealCommands(t *testing.T) {
	text, err := os.ReadFile(docs + "runbooks.md")
	check(t, err)
	for _, m := range inlineCommand.FindAllStringSubmatch(string(text), -1) {
		words := strings.Fields(m[1])
		path := words
		for i, word := range words {
			if i > 0 && !commandWord.MatchString(word) {
				path = words[:i:i]
				break
			}
		}
		var help strings.Builder
		cli.Main(append(path, "--help"), nil, &help, io.Discard)
		if !strings.Contains(help.String(), "\n  "+strings.Join(path, " ")+" ") {
			t.Errorf("%s: there is no such command", m[1])
		}
		for _, word := range words {
			if strings.HasPrefix(word, "--") && !regexp.MustCompile(word+`\s`).MatchString(help.String()) {
				t.Errorf("%s: there is no flag %s", m[1], word)
			}
		}
	}
}
