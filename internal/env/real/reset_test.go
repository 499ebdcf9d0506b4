//go:build unix

package real

import (
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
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

func TestResetSendsNoCloseNotify(t *testing.T) {
	web := httptest.NewTLSServer(nil) // for its certificate
	web.Close()
	e, server, client := New(Options{}), newEcho(), collect{newEcho()}
	l := listen(t, e, env.ListenOptions{TLS: web.TLS}, server)
	c := e.Net().Dial(l.Addr(), env.DialOptions{TLS: web.Client().Transport.(*http.Transport).TLSClientConfig}, client)
	c.Send(env.Outgoing{Parts: []env.Part{{Bytes: []byte("x")}}})
	<-client.got
	env.Reset(c)
	if err := <-server.closed; !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the peer's connection ended with %v", err)
	}
}

func TestAbortDropsWhatAClientHasNotRead(t *testing.T) {
	client, server := acceptedPair(t, env.ListenOptions{})
	server.Send(env.Outgoing{Parts: []env.Part{{Bytes: make([]byte, 64<<20)}}})
	if _, err := client.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	server.Abort(errors.New("unread"))
	if _, err := io.Copy(io.Discard, client); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the client's connection ended with %v", err)
	}
}
