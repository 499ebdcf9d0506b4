package cluster

import (
	"log/slog"
	"net"
	"strings"
	"testing"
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
