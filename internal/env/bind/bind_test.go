package bind

import (
	"errors"
	"net"
	"syscall"
	"testing"

	"github.com/ottla-io/ottla/test/support/thorough"
)

func listenOnIPv6(t *testing.T) net.Listener {
	t.Helper()
	l, err := net.Listen("tcp", "[::1]:0")
	if err != nil {
		thorough.Lacks(t, "this machine has no IPv6 loopback: %v", err)
	}
	t.Cleanup(func() { l.Close() })
	return l
}

func withPortOf(l net.Listener, host string) string {
	_, port, _ := net.SplitHostPort(l.Addr().String())
	return net.JoinHostPort(host, port)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestLocalhostAcceptsOnBothAddresses(t *testing.T) {
	listenOnIPv6(t)
	l, err := Listen("localhost:0")
	must(t, err)
	for _, host := range []string{"::1", "127.0.0.1", "::1"} {
		client, err := net.Dial("tcp", withPortOf(l, host))
		must(t, err)
		server, err := l.Accept()
		must(t, err)
		if got := server.LocalAddr().String(); got != withPortOf(l, host) {
			t.Errorf("a client of %s arrived at %s", host, got)
		}
		must(t, errors.Join(client.Close(), server.Close()))
	}
	must(t, l.Close())
	for _, closed := range append(Sockets(l), l) {
		if _, err := closed.Accept(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("Accept on %s after Close: %v", closed.Addr(), err)
		}
	}
}

func TestAnIPAddressGetsOneSocket(t *testing.T) {
	l, err := Listen("127.0.0.1:0")
	must(t, err)
	defer l.Close()
	if n := len(Sockets(l)); n != 1 {
		t.Errorf("%d sockets", n)
	}
}

func TestAPortThatIsBusyOnOneAddressIsRefused(t *testing.T) {
	if _, err := Listen(withPortOf(listenOnIPv6(t), "localhost")); !errors.Is(err, syscall.EADDRINUSE) {
		t.Errorf("got %v", err)
	}
}
