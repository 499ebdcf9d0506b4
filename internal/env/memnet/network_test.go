package memnet

import (
	"errors"
	"io"
	"net"
	"syscall"
	"testing"

	"golang.org/x/net/nettest"
)

func TestConn(t *testing.T) {
	nettest.TestConn(t, func() (net.Conn, net.Conn, func(), error) {
		client, server := newPair(loopback(1), loopback(2))
		server.out.maxUnreadBytes = maxUnreadRequestBytes // the suite writes until Write blocks
		return client, server, func() { _ = errors.Join(client.Close(), server.Close()) }, nil
	})
}

func TestListenerLifecycle(t *testing.T) {
	var n, other Network
	addr := n.Reserve()
	if _, err := n.Dial(t.Context(), other.Reserve()); err == nil {
		t.Error("a dial to another network's address succeeded")
	}
	for range 2 {
		l, err := n.Listen(addr)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := n.Listen(addr); !errors.Is(err, syscall.EADDRINUSE) {
			t.Errorf("a second Listen returned %v", err)
		}
		queued, err := n.Dial(t.Context(), addr)
		if err != nil {
			t.Fatal(err)
		}
		l.Close()
		if _, err := queued.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Errorf("a connection that was never accepted read %v", err)
		}
		if _, err := n.Dial(t.Context(), addr); !errors.Is(err, syscall.ECONNREFUSED) {
			t.Errorf("a dial after Close returned %v", err)
		}
	}
}

func TestCloseWithoutLingerResets(t *testing.T) {
	client, server := newPair(loopback(1), loopback(2))
	if err := errors.Join(server.SetLinger(0), server.Close()); err != nil {
		t.Fatal(err)
	}
	if _, err := client.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the peer read %v", err)
	}
}
