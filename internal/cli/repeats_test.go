package cli

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/pflag"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/ottlatest"
)

// twoValues has a pair of different values for each type of flag that takes one.
var twoValues = map[string][2]string{
	"string": {"a", "b"}, "bool": {"true", "false"}, "duration": {"1m", "2m"},
	"int": {"1", "2"}, "int16": {"1", "2"}, "int32": {"1", "2"}, "int64": {"1", "2"}, "uint8": {"1", "2"}, "float64": {"1", "2"},
}

// The command lines end with --help, so that no command runs if its flag takes both values.
func TestEveryFlagRepeatsOrRefusesASecondValue(t *testing.T) {
	t.Parallel()
	for _, cmd := range allCommands(newRoot(&command.Streams{})) {
		cmd.InheritedFlags() // so that cmd.Flags has those of its parents
		cmd.Flags().VisitAll(func(f *pflag.Flag) {
			if command.Repeats(f) {
				return
			}
			values, isKnown := twoValues[f.Value.Type()]
			if !isKnown {
				t.Errorf("add %s to twoValues", f.Value.Type())
			}
			second := "--" + f.Name
			if f.Shorthand != "" {
				second = "-" + f.Shorthand
			}
			args := append(strings.Fields(cmd.CommandPath()), "--"+f.Name+"="+values[0], second+"="+values[1], "--help")
			var errs strings.Builder
			if code := run(t.Context(), args, nil, io.Discard, &errs); code == 0 || !strings.Contains(errs.String(), "--"+f.Name+" is given ") {
				t.Errorf("%s exits with %d: %s", args, code, &errs)
			}
		})
	}
}

func TestEveryCommandUsesOrRefusesItsArguments(t *testing.T) {
	takesMany := []string{
		"ottla init", "ottla storage check", "ottla metadata-quorum recover", "ottla metadata-shell", "ottla producer-perf-test", "ottla dump-log",
	}
	for _, cmd := range allCommands(newRoot(&command.Streams{})) {
		if cmd.ValidateArgs([]string{"a", "b", "c"}) == nil && !slices.Contains(takesMany, cmd.CommandPath()) {
			t.Errorf("%s ignores arguments", cmd.CommandPath())
		}
	}
}

func TestFlagsChooseTheJob(t *testing.T) {
	for line, want := range map[string]command.Job{
		"topics --delete": command.Changes, "topics --list": command.Prints, "topics --delete --list=false": command.Changes,
		"consumer-groups --reset-offsets": command.Prints, "consumer-groups --reset-offsets --execute": command.Changes,
		"console-consumer": command.Consumes, "console-consumer --group g": command.ConsumesInGroup,
	} {
		cmd, args, err := newRoot(&command.Streams{}).Find(strings.Fields(line))
		needs(t, err)
		needs(t, cmd.ParseFlags(args))
		if got := command.JobOf(cmd); got != want {
			t.Errorf("%s: got the job %q, want %q", line, got, want)
		}
	}
}

func TestNoToolUsesOnlyAPartOfItsInput(t *testing.T) {
	t.Parallel()
	c := ottlatest.Start(t, ottlatest.Topic("t", 1))
	dir, at := t.TempDir(), " -b "+c.BootstrapServers()
	node := filepath.Join(dir, "node.properties")
	needs(t, os.WriteFile(node, []byte(strings.ReplaceAll(brokenDisk(dir, "a"), ",", "\n#")), 0o600))
	format := "ottla storage format --standalone --cluster-id AAAAAAAAAAAAAAAAAAA99A --config " + node
	for line, want := range map[string]string{
		"ottla backup run --topics orders --topics payments":                                                                       `--topics is given twice.*join the patterns with \|`,
		"kafka-features.sh --command-config a describe --command-config b" + at:                                                    `--command-config is given twice`,
		"ottla topics --delete --topic t other" + at:                                                                               `"other" belongs to no flag`,
		"ottla topics --create --topic new --config retention.ms=-1 --config retention.ms=1" + at:                                  `"retention.ms" is given twice`,
		"ottla console-producer --topic t --command-property acks=all --command-property acks=0" + at:                              `"acks" is given twice`,
		"ottla producer-perf-test --topic t --num-records 1 --record-size 1 --throughput -1 --command-property acks=1 acks=0" + at: `"acks" is given twice`,
		"ottla get-offsets --topic-partitions t:99999999999" + at:                                                                  `is invalid`,
		"ottla cluster unregister --id 010" + at:                                                                                   `\b10\b`,
		format + " --feature group.version=0 --feature group.version=1":                                                            `"group.version" is given twice`,
		format + " --add-scram SCRAM-SHA-256=[name=a,password=x,name=b,password=y]":                                                `one key twice`,
	} {
		expectResult(t, line, 1, want)
	}
	expectResult(t, "ottla health --wait 60s --wait 1m"+at+at, 0, `Healthy`)
	expectResult(t, "kafka-topics.sh --list password=secret"+at, 0, `^t\nWarning: the argument "password" belongs to no flag`)
	expectResult(t, "kafka-topics.sh --create --topic new --config retention.ms=1000 --config retention.ms=2000"+at, 0, `its last value counts`)
	awaitResult(t, "topics --describe --topic new"+at, 0, `retention.ms=2000`)

	var errs strings.Builder
	args := []string{"ottla", "mirror", "failover", "--mirror", "m", "--topic", "a\nb", "-b", c.BootstrapServers()}
	if code := run(t.Context(), args, nil, io.Discard, &errs); code != 1 || !strings.Contains(errs.String(), "several lines") {
		t.Errorf("a list of two lines exits with %d: %s", code, &errs)
	}
}
