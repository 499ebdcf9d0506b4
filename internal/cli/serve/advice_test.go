package serve

import (
	"fmt"
	"io"
	"io/fs"
	"strings"
	"syscall"
	"testing"

	"github.com/ottla-io/ottla/internal/cli/command"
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
