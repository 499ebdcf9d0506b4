package real

import (
	"net"
	"testing"

	"github.com/ottla-io/ottla/internal/env"
)

// acceptedPair returns a client's socket and the listener's side of its connection.
func acceptedPair(t *testing.T, o env.ListenOptions) (net.Conn, *conn) {
	return acceptedWith(t, o, newEcho())
}

func acceptedWith(t *testing.T, o env.ListenOptions, h env.Handler) (net.Conn, *conn) {
	accepted := make(chan env.Conn, 1)
	l, err := New(Options{}).Net().Listen("127.0.0.1:0", o, func(c env.Conn) env.Handler { accepted <- c; return h })
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	client, err := net.Dial("tcp", l.Addr())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	return client, (<-accepted).(*conn)
}
