package serve

import (
	"fmt"
	"io"
	"io/fs"
	"strings"
	"syscall"
	"testing"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/format"
)

func TestUnwritableDirectoryHasARemedy(t *testing.T) {
	denied := fmt.Errorf("make log directory: %w", &fs.PathError{Op: "mkdir", Path: "/data", Err: syscall.EACCES})
	for inImage, want := range map[string]string{"true": "fsGroup", "": "run the node as its owner"} {
		t.Setenv(containerVariable, inImage)
		if err := advised(denied, nil, settings{}); !strings.Contains(err.Error(), want) {
			t.Errorf("%s=%s: got %v, want %q", containerVariable, inImage, err, want)
		}
	}
}

func TestOnlyASoleControllerIsAdvisedToFoundACluster(t *testing.T) {
	const (
		combined = "process.roles=broker,controller\nlisteners=PLAINTEXT://k1:9092,CONTROLLER://k1:9093\n"
		broker   = "process.roles=broker\nlisteners=PLAINTEXT://k1:9092\n"
		servers  = "controller.quorum.bootstrap.servers="
		voters   = "controller.quorum.voters="
	)
	for text, want := range map[string]string{
		combined + servers + "k1:9093":                 "$(ottla storage random-uuid) --standalone",
		combined + voters + "1@k1:9093":                "$(ottla storage random-uuid)",
		combined + servers + "k1:9093,k2:9093,k3:9093": "ID --no-initial-controllers",
		combined + servers + "k2:9093":                 "ID --no-initial-controllers",
		combined + voters + "1@k1:9093,2@k2:9093":      "ID",
		broker + servers + "k2:9093":                   "ID",
	} {
		s := settings{path: "server.properties", text: []byte("node.id=1\ncontroller.listener.names=CONTROLLER\n" + text)}
		cfg, err := config.Load(s.path, s.text)
		if err != nil {
			t.Fatal(err)
		}
		_, rest, _ := strings.Cut(advice(format.ErrNotFormatted, cfg, s), "--cluster-id ")
		if got, _, _ := strings.Cut(rest, "."); got != want {
			t.Errorf("the advice is --cluster-id %s, want %s, for:\n%s", got, want, text)
		}
	}
}

func TestMalformedOverrideHidesItsValue(t *testing.T) {
	cmd := NewServer(&command.Streams{Out: io.Discard, Err: io.Discard})
	if err := cmd.ParseFlags([]string{"--override", "ssl.key.password hunter2"}); err != nil {
		t.Fatal(err)
	}
	_, err := readSettings(cmd, nil)
	if want := "--override ssl.key.password...: it must be key=value"; err == nil || err.Error() != want {
		t.Errorf("got %v, want %q", err, want)
	}
}
