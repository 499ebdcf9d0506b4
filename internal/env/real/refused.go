package real

import (
	"context"
	"errors"
	"net"
	"syscall"

	"github.com/ottla-io/ottla/internal/env"
)

// wsaRefused is WSAECONNREFUSED, the Windows form of ECONNREFUSED.
const wsaRefused = syscall.Errno(10061)

func isRefused(err error) bool {
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, wsaRefused)
}

// dialEach tries each IP address of a host after a refused dial, and reports env.ErrRefused only if
// all of them refuse. The first dial cannot show that: package net returns only the error of the
// first address, although another address may have timed out.
func dialEach(ctx context.Context, d *net.Dialer, addr string, refusal error) (net.Conn, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	if net.ParseIP(host) != nil {
		return nil, env.Refused(refusal)
	}
	ips, err := net.DefaultResolver.LookupHost(ctx, host)
	if err != nil {
		return nil, err
	}
	if len(ips) == 1 {
		return nil, env.Refused(refusal)
	}
	for _, ip := range ips {
		c, err := d.DialContext(ctx, "tcp", net.JoinHostPort(ip, port))
		if err == nil || !isRefused(err) {
			return c, err
		}
	}
	return nil, env.Refused(refusal)
}
