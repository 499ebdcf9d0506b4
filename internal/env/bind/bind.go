// Package bind opens TCP listeners. Unlike net.Listen, it binds both addresses of localhost,
// because clients such as librdkafka try only one of them for each attempt.
//
// Called by env/real for Kafka's listeners, and by the packages that serve HTTP.
//
// Never adds an address that another machine can reach.
package bind

import (
	"errors"
	"net"
	"net/netip"
	"syscall"
)

// maxAttempts bounds the search for a port that is free on both addresses.
const maxAttempts = 20

var loopback4 = net.IPv4(127, 0, 0, 1)

// Listen listens on host:port. A name for 127.0.0.1 or ::1 gets both addresses, and an IP address
// gets only itself.
func Listen(addr string) (net.Listener, error) {
	host, _, _ := net.SplitHostPort(addr) // net.Listen reports a malformed address
	if _, err := netip.ParseAddr(host); err == nil {
		return net.Listen("tcp", addr)
	}
	return ListenBothLoopbacks(addr)
}

// ListenBothLoopbacks is like Listen, but also treats the literals 127.0.0.1 and ::1 as localhost.
// It fails if the port is in use on either address, since some clients would reach the other program.
func ListenBothLoopbacks(addr string) (net.Listener, error) {
	_, port, _ := net.SplitHostPort(addr)
	for attempt := 1; ; attempt++ {
		l, err := listenOnce(addr)
		if port != "0" || attempt == maxAttempts || !errors.Is(err, syscall.EADDRINUSE) {
			return l, err
		}
	}
}

func listenOnce(addr string) (net.Listener, error) {
	first, err := net.Listen("tcp", addr)
	if err != nil {
		return nil, err
	}
	other := *first.Addr().(*net.TCPAddr)
	switch {
	case other.IP.Equal(loopback4):
		other.IP = net.IPv6loopback
	case other.IP.Equal(net.IPv6loopback):
		other.IP = loopback4
	default:
		return first, nil
	}
	second, err := net.ListenTCP("tcp", &other)
	switch {
	case err == nil:
		return newPair(first, second), nil
	case errors.Is(err, syscall.EADDRINUSE):
		return nil, errors.Join(err, first.Close())
	}
	return first, nil // the machine lacks that address family, or a sandbox forbids it
}

// Sockets returns the listening sockets behind l, for socket options.
func Sockets(l net.Listener) []net.Listener {
	if p, ok := l.(*pair); ok {
		return p.sockets[:]
	}
	return []net.Listener{l}
}
