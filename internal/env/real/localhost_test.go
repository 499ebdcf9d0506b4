package real

import (
	"net"
	"strings"
	"testing"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// Otherwise a client would evade a DENY for 127.0.0.1, and miss an ALLOW.
func TestClientsOfLocalhostHaveOneAddress(t *testing.T) {
	peers := make(chan string, 1)
	l, err := New(Options{}).net.Listen("localhost:0", env.ListenOptions{}, func(c env.Conn) env.Handler {
		peers <- c.RemoteAddr()
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	_, port, _ := net.SplitHostPort(l.Addr())
	client, err := net.Dial("tcp", "[::1]:"+port)
	if err != nil {
		thorough.Lacks(t, "this machine has no IPv6 loopback: %v", err)
	}
	defer client.Close()
	if peer := <-peers; !strings.HasPrefix(peer, "127.0.0.1:") {
		t.Errorf("the client appears as %s", peer)
	}
}
