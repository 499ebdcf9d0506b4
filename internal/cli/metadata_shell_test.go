package cli

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

const shellSnapshot = "testdata/dump/meta/00000000000000000684-0000000001.checkpoint"

// The shell answers as Kafka's does, to the same commands about the same file.
func TestShellAnswersAsKafkas(t *testing.T) {
	text, err := os.ReadFile("testdata/shell/kafka.txt")
	if err != nil {
		t.Fatal(err)
	}
	_, session, _ := strings.Cut(string(text), "\n")
	var typed []string
	for line := range strings.Lines(session) {
		if command, ok := strings.CutPrefix(line, ">> "); ok {
			typed = append(typed, command)
		}
	}
	if len(typed) < 60 {
		t.Fatalf("only %d commands", len(typed))
	}
	var out, errs strings.Builder
	if code := run(t.Context(), []string{"kafka-metadata-shell.sh", "--snapshot", shellSnapshot}, strings.NewReader(strings.Join(typed, "")), &out, &errs); code != 0 {
		t.Fatalf("exit %d: %s", code, errs.String())
	}
	answers := strings.Split(strings.TrimPrefix(out.String(), "[ Kafka Metadata Shell ]\n"), ">> ")[1:]
	kafkaAnswers := strings.Split("\n"+session, "\n>> ")[1:]
	for i, command := range typed {
		want := strings.TrimSuffix(strings.TrimPrefix(kafkaAnswers[i]+"\n", command), "\n")
		got := strings.TrimSuffix(answers[i], "\n")
		if i == len(typed)-1 {
			want = strings.TrimSuffix(want, "\n") // no prompt follows
		}
		if strings.HasPrefix(command, "man") || shellUsageError.MatchString(want) {
			want, got = withoutWording(want), withoutWording(got)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf(">> %s(- Kafka, + Ottla)\n%s", command, diff)
		}
	}
}

var (
	shellUsageError = regexp.MustCompile(`^(invalid choice|unrecognized arguments|too few arguments)`)
	shellUsage      = regexp.MustCompile(`(?m)^usage: \w+`)
)

// withoutWording reduces a help text or a usage error, which each shell words itself, to the command
// that it names and the fact that it is present.
func withoutWording(text string) string {
	return fmt.Sprint("present=", text != "", " ", shellUsage.FindString(text))
}

// A question that has no answer ends with a code, but not as Kafka's tool.
func TestShellExitCodes(t *testing.T) {
	var asked strings.Builder
	for name, code := range map[string]int{"ottla": 1, "kafka-metadata-shell.sh": 0} {
		args := []string{name, "metadata-shell"}[:map[string]int{"ottla": 2, "kafka-metadata-shell.sh": 1}[name]]
		if got := run(t.Context(), append(args, "--snapshot", shellSnapshot, "ls", "/nothing"), nil, &asked, &asked); got != code {
			t.Errorf("%s exits with %d", name, got)
		}
	}
}
