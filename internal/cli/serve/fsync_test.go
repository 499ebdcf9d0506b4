package serve

import (
	"log/slog"
	"math"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/config"
)

const packagedProperties = "../../../packaging/linux/server.properties"

// startWith returns the flush.messages of a server's topics, and what its start says about fsyncs.
// Each word is a variable if it starts with a capital, and otherwise an argument of ottla server.
func startWith(t *testing.T, words string, stored map[string]string) (flushMessages int64, said string) {
	t.Helper()
	var args []string
	for word := range strings.FieldsSeq(words) {
		if name, value, _ := strings.Cut(word, "="); name[0] >= 'A' && name[0] <= 'Z' {
			t.Setenv(name, value)
		} else {
			args = append(args, word)
		}
	}
	cmd := NewServer(&command.Streams{})
	if err := cmd.ParseFlags(args); err != nil {
		t.Fatal(err)
	}
	s, err := readSettings(cmd, cmd.Flags().Args())
	if err != nil {
		t.Fatal(err)
	}
	cfg, err := config.Load(s.path, s.text, s.more...)
	if err != nil {
		t.Fatal(err)
	}
	var log strings.Builder
	layers := config.Layers{Node: cfg, Cluster: stored}
	announceFsync(slog.New(slog.NewTextHandler(&log, nil)), layers, s)
	return config.Topic{Layers: layers}.Long("flush.messages"), log.String()
}

func TestOnlyOurOwnSingleNodeFsyncs(t *testing.T) {
	const (
		override = "--override log.flush.interval.messages=9223372036854775807"
		variable = "KAFKA_LOG_FLUSH_INTERVAL_MESSAGES=9223372036854775807"
		image    = "OTTLA_CONTAINER=true "
		ownNode  = "KAFKA_PROCESS_ROLES=broker KAFKA_NODE_ID=1 KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER KAFKA_CONTROLLER_QUORUM_VOTERS=2@c:9093"
	)
	for name, c := range map[string]struct {
		words  string
		stored map[string]string
		want   int64
		advice string
	}{
		"no configuration":         {want: 1, advice: "add " + override},
		"another override":         {words: "--override log.dirs=elsewhere", want: 1, advice: "add " + override},
		"the override":             {words: override, want: math.MaxInt64},
		"the image":                {words: image, want: 1, advice: "set " + variable},
		"another variable":         {words: image + "KAFKA_NUM_PARTITIONS=3", want: 1, advice: "set " + variable},
		"the variable":             {words: image + variable, want: math.MaxInt64},
		"the packages' file":       {words: packagedProperties, want: 1, advice: "remove log.flush.interval.messages from " + packagedProperties},
		"a stored setting":         {stored: map[string]string{flushSetting: "5"}, want: 5},
		"the user's variables":     {words: image + ownNode, want: math.MaxInt64},
		"the user asks for fsyncs": {words: ownNode + " KAFKA_LOG_FLUSH_INTERVAL_MESSAGES=1", want: 1},
	} {
		t.Run(name, func(t *testing.T) {
			got, said := startWith(t, c.words, c.stored)
			if got != c.want || !strings.Contains(said, c.advice) || (said == "") != (c.advice == "") {
				t.Errorf("flush.messages is %d, and the start says %q; want %d and %q", got, said, c.want, c.advice)
			}
		})
	}
}
