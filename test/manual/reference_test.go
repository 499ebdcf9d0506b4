package manual

import (
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ottla-io/ottla/internal/cli"
)

var rewrite = flag.Bool("rewrite", false, "regenerate docs/commands.md and docs/metrics.md")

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

func writeHelp(t *testing.T, b *strings.Builder, path ...string) {
	t.Helper()
	help := ottla(t, append([]string{"help"}, path...))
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

// TestMetricReference scrapes a combined node. A partition and an ignored setting give the labelled
// metrics a sample.
func TestMetricReference(t *testing.T) {
	t.Parallel()
	s := newSite(t, 1)
	s.configure(1, `process.roles=broker,controller
node.id=1
listeners=PLAINTEXT://:9092,CONTROLLER://:9093
controller.listener.names=CONTROLLER
controller.quorum.bootstrap.servers=kafka-1:9093
log.dirs=/var/lib/ottla
ottla.http.listener=kafka-1:9095
create.topic.policy.class.name=example.Policy
`)
	s.run(1, "ottla storage format --config server.properties --cluster-id Zm9ybWF0LWZhY3RzLTAwMQ --standalone")
	s.start(1)
	s.run(1, ready)
	s.run(1, "ottla topics --bootstrap-server kafka-1:9092 --create --if-not-exists --topic orders")
	s.await(1, "ottla get-offsets --bootstrap-server kafka-1:9092 --topic orders", "orders:0:0")

	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, s.localize(1, "http://kafka-1:9095/metrics"), nil)
	check(t, err)
	response, err := (&http.Client{Timeout: patience}).Do(request)
	check(t, err)
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	check(t, err)
	requireCurrent(t, "metrics.md", metricTable(string(body)))
}

var (
	// metricFamily captures name, help, type and the first sample, if there is one.
	metricFamily = regexp.MustCompile(`# HELP (\S+) (.*)\n# TYPE \S+ (\w+)\n([^#].*)?`)
	labelName    = regexp.MustCompile(`[{,](\w+)="`)
)

func metricTable(exposition string) string {
	var rows []string
	for _, m := range metricFamily.FindAllStringSubmatch(exposition, -1) {
		var labels []string
		for _, l := range labelName.FindAllStringSubmatch(m[4], -1) {
			labels = append(labels, "`"+l[1]+"`")
		}
		if m[4] == "" {
			labels = []string{"(no samples until used)"}
		}
		rows = append(rows, fmt.Sprintf("| `%s` | %s | %s | %s |\n", m[1], m[3], strings.Join(labels, ", "), m[2]))
	}
	slices.Sort(rows)
	return "\n| Metric | Type | Labels | Meaning |\n|---|---|---|---|\n" + strings.Join(rows, "")
}
