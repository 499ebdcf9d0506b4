//go:build unix

package real

import (
	"errors"
	"io"
	"net"
	"syscall"
	"testing"

	"github.com/ottla-io/ottla/internal/env"
)

func TestResetOnCloseResetsTheConnection(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	for reset, want := range map[bool]error{false: io.EOF, true: syscall.ECONNRESET} {
		c, err := New(Options{}).net.dial(t.Context(), listener.Addr().String(), env.DialOptions{ResetOnClose: reset})
		if err != nil {
			t.Fatal(err)
		}
		peer, err := listener.Accept()
		if err = errors.Join(err, c.Close()); err != nil {
			t.Fatal(err)
		}
		if _, err := peer.Read(make([]byte, 1)); !errors.Is(err, want) {
			t.Errorf("with ResetOnClose=%t the peer reads %v, want %v", reset, err, want)
		}
		_ = peer.Close()
	}
}
