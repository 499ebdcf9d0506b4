//go:build interop

package zones

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// The checks are lower bounds, so a slow machine passes.
func TestLinkDelaysLimitsAndLoses(t *testing.T) {
	n, err := New(2)
	if err != nil {
		t.Fatal(err)
	}
	defer n.Close()
	l, err := n.Hosts[1].Listen()
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client, err := n.Hosts[0].Dial(t.Context(), "tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	server, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	go func() { _, _ = io.Copy(server, server) }()
	for _, c := range []struct {
		link  Link
		bytes int
	}{{Link{RoundTrip: 50 * time.Millisecond}, 1}, {Link{Rate: 4_000_000}, 200_000}} {
		if err := n.Set(c.link); err != nil {
			t.Fatal(err)
		}
		start := time.Now()
		go func() { _, _ = client.Write(make([]byte, c.bytes)) }()
		if _, err := io.ReadFull(client, make([]byte, c.bytes)); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(start); took < 49*time.Millisecond {
			t.Errorf("an echo of %d bytes over %+v took %v, want 50 ms", c.bytes, c.link, took)
		}
	}
	if err := n.Set(Link{Loss: 1}); err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithTimeout(t.Context(), 100*time.Millisecond)
	defer cancel()
	if c, err := n.Hosts[0].Dial(ctx, "tcp", l.Addr().String()); err == nil {
		c.Close()
		t.Error("connected over a link that loses every packet")
	}
}

func TestDiskDelaysFsync(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "file"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for _, duration := range []time.Duration{0, 50 * time.Millisecond} {
		var disk Disk
		disk.SetFsync(duration)
		start := time.Now()
		if err := disk.Do(f.Sync); err != nil {
			t.Fatal(err)
		}
		if took := time.Since(start); took < duration {
			t.Errorf("an fsync took %v, want %v", took, duration)
		}
	}
}
