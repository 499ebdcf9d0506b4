package manual

import (
	"flag"
	"fmt"
	"log/slog"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ottla-io/ottla/internal/cli"
	"github.com/ottla-io/ottla/internal/cluster"
	"github.com/ottla-io/ottla/internal/observe/monitor"
	_ "github.com/ottla-io/ottla/test/interop/servertest" // which hides the developer's cluster
)

var rewrite = flag.Bool("rewrite", false, "regenerate docs/commands.md, docs/metrics.md and docs/json.md")

const (
	renew  = "go test ./test/manual -run Reference -rewrite"
	marker = "<!-- Generated from here on: " + renew + " -->\n"
)

// requireCurrent compares what follows the marker in a page with want, or rewrites it.
func requireCurrent(t *testing.T, page, want string) {
	t.Helper()
	text, err := os.ReadFile(docs + page)
	check(t, err)
	intro, got, found := strings.Cut(string(text), marker)
	switch {
	case !found:
		t.Fatalf("%s lacks the line %s", page, marker)
	case *rewrite:
		check(t, os.WriteFile(docs+page, []byte(intro+marker+want), 0o644))
	case got != want:
		t.Errorf("%s is out of date; run %s\n%s", page, renew, cmp.Diff(got, want))
	}
}

func TestCommandReference(t *testing.T) {
	var index, sections strings.Builder
	index.WriteString("\n| Command | Purpose |\n|---|---|\n")
	for _, c := range subcommands(t) {
		fmt.Fprintf(&index, "| [%s](#ottla-%[1]s) | %s |\n", c.name, c.purpose)
		writeHelp(t, &sections, c.name)
	}
	requireCurrent(t, "commands.md", index.String()+sections.String())
}

// commonFlag matches the help of a flag that the page's introduction explains, with its continuation lines.
var commonFlag = regexp.MustCompile(`(?m)^ +((?:-\w, )?--(?:bootstrap-server|bootstrap-controller|command-config|help|version))` +
	`(?: file| host:port\S*)?\s+(?:a broker of the cluster,|(?:brokers|controllers) to (?:ask|contact)|` +
	`a properties file \w+ client settings(?:$| \(default)|help for|print the Kafka version).*\n(?: {10,}.*\n)*`)

var (
	// inheritedFlags matches the help of the flags that a subcommand has from its parent, whose section has them too.
	inheritedFlags = regexp.MustCompile(`(?m)^Flags of all subcommands:\n(?: .*\n)*`)
	flagName       = regexp.MustCompile(`(?m)^ {1,9}((?:-\w, )?--[\w.-]+)`)
	emptyHeading   = regexp.MustCompile(`(?m)^Flags:\n(?:\n|\z)`)
	helpHint       = regexp.MustCompile(`(?m)^Run ottla .* --help for details on a command\.\n`)
)

// foldRepeats replaces the help of common and inherited flags by a list of their names. It leaves out --help,
// which every command has.
func foldRepeats(help string) string {
	common := flagNames(commonFlag, help)
	help = commonFlag.ReplaceAllString(help, "")
	inherited := flagNames(flagName, inheritedFlags.FindString(help))
	for _, repeat := range []*regexp.Regexp{inheritedFlags, helpHint, emptyHeading} {
		help = repeat.ReplaceAllString(help, "")
	}
	help = strings.TrimRight(help, "\n") + "\n"
	if inherited != "" {
		help += "\nFlags of the parent command: " + inherited + "\n"
	}
	if common != "" {
		help += "\nCommon flags: " + common + "\n"
	}
	return help
}

// flagNames lists the flags that pattern captures in help, apart from --help.
func flagNames(pattern *regexp.Regexp, help string) string {
	var names []string
	for _, match := range pattern.FindAllStringSubmatch(help, -1) {
		if !strings.HasSuffix(match[1], "--help") {
			names = append(names, strings.Replace(match[1], ", ", "/", 1))
		}
	}
	return strings.Join(names, ", ")
}

func writeHelp(t *testing.T, b *strings.Builder, path ...string) {
	t.Helper()
	help := foldRepeats(ottla(t, append([]string{"help"}, path...)))
	fmt.Fprintf(b, "\n#%s ottla %s\n\n```text\n%s```\n", strings.Repeat("#", len(path)), strings.Join(path, " "), help)
	if path[0] == "completion" { // its subcommands' help is the library's text
		return
	}
	for _, c := range subcommands(t, path...) {
		writeHelp(t, b, append(slices.Clone(path), c.name)...)
	}
}

type subcommand struct{ name, purpose string }

// subcommands lists the commands below path, as shell completion offers them for "ottla help".
func subcommands(t *testing.T, path ...string) (list []subcommand) {
	t.Helper()
	for line := range strings.Lines(ottla(t, slices.Concat([]string{"__complete", "help"}, path, []string{""}))) {
		if name, purpose, ok := strings.Cut(strings.TrimSpace(line), "\t"); ok {
			list = append(list, subcommand{name, purpose})
		}
	}
	return list
}

func ottla(t *testing.T, args []string) string {
	t.Helper()
	var stdout, stderr strings.Builder
	if code := cli.Main(append([]string{"ottla"}, args...), strings.NewReader(""), &stdout, &stderr); code != 0 {
		t.Fatalf("ottla %v: exit code %d: %s", args, code, &stderr)
	}
	return stdout.String()
}

// TestMetricReference lists the metrics of a combined node and of a backup.
func TestMetricReference(t *testing.T) {
	t.Parallel()
	c, err := cluster.New(cluster.Options{Dir: t.TempDir(), Brokers: 1, Logger: func(*cluster.Node) *slog.Logger { return slog.New(slog.DiscardHandler) }})
	check(t, err)
	defer c.Close()
	check(t, c.Start())
	var rows []string
	for _, f := range slices.Concat(monitor.Families(c.Nodes[0].Inspector()), new(monitor.Backup).Families()) {
		var labels []string
		for _, l := range f.Labels {
			labels = append(labels, "`"+l+"`")
		}
		rows = append(rows, fmt.Sprintf("| `%s` | %s | %s | %s |\n", f.Name, strings.ToLower(f.Type.String()), strings.Join(labels, ", "), f.Help))
	}
	slices.Sort(rows)
	requireCurrent(t, "metrics.md", "\n| Metric | Type | Labels | Meaning |\n|---|---|---|---|\n"+strings.Join(rows, ""))
}
