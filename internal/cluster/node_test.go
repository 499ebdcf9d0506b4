package cluster

import (
	"errors"
	"log/slog"
	"net"
	"os"
	"strings"
	"testing"
	"time"
)

// A node whose port for HTTP is in use does not start, and leaves nothing behind that keeps it from starting later.
func TestTheHTTPPortIsInUse(t *testing.T) {
	other, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer other.Close()
	c, err := New(Options{Brokers: 1, Dir: t.TempDir(), Logger: func(*Node) *slog.Logger { return slog.New(slog.DiscardHandler) },
		Settings: []Setting{{Key: "ottla.http.listener", Value: other.Addr().String()}}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	for range 2 {
		if err := c.Start(); err == nil || !strings.Contains(err.Error(), "ottla.http.listener") {
			t.Fatalf("start: %v", err)
		}
	}
	other.Close()
	if err := c.Start(); err != nil {
		t.Errorf("start when the port is free: %v", err)
	}
}

func TestDirectoriesAndSettingsKeepTheirNonASCIICharacters(t *testing.T) {
	const name = "jörg 日本 😀"
	c, err := New(Options{Brokers: 1, Dir: t.TempDir() + "/" + name, Settings: []Setting{{"broker.rack", name}}})
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	if cfg := c.Nodes[0].Config(); !strings.HasPrefix(cfg.LogDirs[0], c.Dir()) || cfg.String("broker.rack") != name {
		t.Errorf("log.dirs=%s, broker.rack=%s", cfg.LogDirs, cfg.String("broker.rack"))
	}
}

func TestABrokerThatHasGivenUpRegisteringStops(t *testing.T) {
	c, err := New(Options{Brokers: 1, Controllers: 1, Dir: t.TempDir(), Logger: func(*Node) *slog.Logger { return slog.New(slog.DiscardHandler) },
		Settings: []Setting{{"initial.broker.registration.timeout.ms", "10"}}})
	if err != nil {
		t.Fatal(err)
	}
	if err := c.Nodes[0].Start(); err == nil || !strings.Contains(err.Error(), "did not register") {
		t.Fatalf("start without the controller: %v", err)
	}
	closed := make(chan struct{})
	go func() {
		c.Close()
		close(closed)
	}()
	select {
	case <-closed:
	case <-time.After(time.Minute):
		t.Fatal("the shutdown does not finish")
	}
}

func TestACopyDoesNotUseTheDataOfItsOriginal(t *testing.T) {
	t.Chdir(t.TempDir())
	open := func(dir string) error {
		c, err := New(Options{Brokers: 1, Dir: dir})
		if err == nil {
			c.Close()
		}
		return err
	}
	if err := errors.Join(open("original"), os.CopyFS("copy", os.DirFS("original")), os.Symlink("original", "link"), open("link")); err != nil {
		t.Fatal(err)
	}
	if err := open("copy"); err == nil || !strings.Contains(err.Error(), "copied or moved") {
		t.Errorf("got %v", err)
	}
}

func TestADirectoryWithACommaIsRefused(t *testing.T) {
	t.Chdir(t.TempDir())
	if _, err := New(Options{Brokers: 1, Dir: "a,b"}); err == nil || !strings.Contains(err.Error(), "has a comma") {
		t.Errorf("got %v", err)
	}
}
