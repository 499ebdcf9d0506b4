package admin

import (
	"context"
	"errors"
	"net"
	"testing"
)

// alerted is a connection on which the peer has sent a TLS alert.
type alerted struct{ net.Conn }

var errAlert = errors.New("tls: certificate required")

func (alerted) Read([]byte) (int, error)  { return 0, errAlert }
func (alerted) Write([]byte) (int, error) { return 0, net.ErrClosed }

func TestWatchedConnReportsWhatClosedIt(t *testing.T) {
	client, server := net.Pipe()
	defer server.Close()
	conn, err := watchConnections(func(context.Context, string, string) (net.Conn, error) { return alerted{client}, nil })(t.Context(), "", "")
	if err != nil {
		t.Fatal(err)
	}
	_, readErr := conn.Read(make([]byte, 1))
	_, writeErr := conn.Write([]byte("request"))
	if !errors.Is(readErr, errAlert) || !errors.Is(writeErr, errAlert) {
		t.Errorf("the read returned %v and the write %v, want the alert", readErr, writeErr)
	}
	conn.Close()
	if _, err := conn.Read(make([]byte, 1)); !errors.Is(err, net.ErrClosed) {
		t.Errorf("a read after Close returned %v", err)
	}
}
