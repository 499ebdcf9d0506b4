package serve

import (
	"encoding/json"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/config"
)

func loggerFor(t *testing.T, o *logOutputs, settings string) (*slog.Logger, error) {
	t.Helper()
	t.Cleanup(o.close)
	cfg, err := config.Load("server.properties", []byte(defaultProperties+settings))
	if err != nil {
		return nil, err
	}
	return o.logger(cfg)
}

func TestJSONLog(t *testing.T) {
	var out strings.Builder
	o := newLogOutputs(&out, slog.LevelInfo)
	log, err := loggerFor(t, o, "ottla.log.format=json")
	if err != nil {
		t.Fatal(err)
	}
	const forged = "g\"}\n{\"level\":\"ERROR"
	log.With("node", 3).Warn("Joined", "group", forged, "level", 7, "err", errors.New(strings.Repeat("x", 1<<20)))
	o.flush()
	var line struct {
		Level, Msg, Logger, Group, Err string
		Node                           int
	}
	if err := json.Unmarshal([]byte(out.String()), &line); err != nil || strings.Count(out.String(), "\n") != 1 {
		t.Fatalf("%v: %.200s", err, &out)
	}
	if line.Level != "WARN" || line.Msg != "Joined" || line.Logger != "kafka.server" || line.Group != forged || line.Node != 3 || len(line.Err) > 2*maxText {
		t.Errorf("%.200v", line)
	}
}

func TestLogFileIsInheritedAndFollowsRotation(t *testing.T) {
	var out strings.Builder
	o, path := newLogOutputs(&out, slog.LevelInfo), filepath.Join(t.TempDir(), "new", "server.log")
	log, err := loggerFor(t, o, "ottla.log.files=kafka="+path)
	if err != nil {
		t.Fatal(err)
	}
	log.Info("first")
	o.flush()
	if err := os.Rename(path, path+".1"); err != nil {
		t.Fatal(err)
	}
	o.files[path].checked = time.Time{}
	log.Info("second")
	o.flush()
	for file, want := range map[string]string{path + ".1": "INFO first\n", path: "INFO second\n"} {
		if got, _ := os.ReadFile(file); !strings.HasSuffix(string(got), want) || out.Len() > 0 {
			t.Errorf("%s has %q, the stream %q", file, got, &out)
		}
	}
}

func TestBadLogSettings(t *testing.T) {
	for setting, want := range map[string]string{
		"ottla.log.format=xml":                "ottla.log.format",
		"ottla.log.files=controller=c.log":    `no logger "controller"`,
		"ottla.log.files=c.log":               "logger=value",
		"ottla.log.files=root=a,root=b":       "named twice",
		"ottla.log.files=root=" + t.TempDir(): "is a directory",
	} {
		if _, err := loggerFor(t, newLogOutputs(os.Stderr, slog.LevelInfo), setting); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v", setting, err)
		}
	}
}
