package real

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ottla-io/ottla/internal/env"
)

func TestDialOutlastsDNS(t *testing.T) {
	peer, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer peer.Close()
	_, port, _ := net.SplitHostPort(peer.Addr().String())
	var state atomic.Pointer[string]
	former, slow := net.DefaultResolver, make(chan struct{})
	defer func() { net.DefaultResolver = former }()
	net.DefaultResolver = &net.Resolver{PreferGo: true, Dial: func(context.Context, string, string) (net.Conn, error) {
		switch *state.Load() {
		case "refusing":
			return nil, errors.New("connection refused")
		case "hung":
			<-slow
		}
		client, server := net.Pipe()
		go answerName(server, [4]byte{127, 0, 0, 1})
		return client, nil
	}}
	var log strings.Builder
	var n network
	connect := func(dns string) error {
		state.Store(&dns)
		c, err := n.lookups.connect(t.Context(), "broker.test.:"+port, 0, slog.New(slog.NewTextHandler(&log, nil)))
		if err == nil {
			c.Close()
		}
		return err
	}
	if connect("refusing") == nil {
		t.Fatal("a name that never had an address was dialled")
	}
	for _, dns := range []string{"up", "refusing", "hung"} {
		if err := connect(dns); err != nil {
			t.Fatalf("DNS is %s: %v", dns, err)
		}
	}
	close(slow)
	if err := connect("up"); err != nil {
		t.Fatal(err)
	}
	if strings.Count(log.String(), "DNS lookup failed") != 2 || !strings.Contains(log.String(), "DNS lookup works again") || n.LookupFailures() < 3 {
		t.Errorf("%d failures, and the log:\n%s", n.LookupFailures(), &log)
	}
	peer.Close()
	if err := connect("refusing"); err == nil || errors.Is(err, env.ErrRefused) {
		t.Errorf("a refusal at the last address: %v", err)
	}
}
