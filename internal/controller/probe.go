package controller

import (
	"errors"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

const (
	connectProbeTimeout = 2 * time.Second
	requestProbeTimeout = 200 * time.Millisecond
)

// probe tests one address and calls done once, on any goroutine.
type probe func(addr string, done func(probeResult))

type probeResult struct {
	err           error
	local, remote string // the two ends of a connect probe that was accepted
}

func (r probeResult) refused() bool { return errors.Is(r.err, env.ErrRefused) }

func (r probeResult) unresponsive() bool { return r.refused() || errors.Is(r.err, rpc.ErrTimeout) }

// probeAll probes addresses concurrently, and calls done on the queue when all results are in.
func (c *Controller) probeAll(addrs []string, p probe, done func([]probeResult)) {
	if len(addrs) == 0 {
		done(nil)
		return
	}
	var results []probeResult
	for _, addr := range addrs {
		p(addr, func(r probeResult) {
			c.post("probeResult", func() {
				if results = append(results, r); len(results) == len(addrs) {
					done(results)
				}
			})
		})
	}
}

// probeRequest sends ApiVersions in plaintext. A live TLS listener closes the connection in
// response, which is a sign of life too.
func (c *Controller) probeRequest(addr string, done func(probeResult)) {
	client := rpc.NewClient(c.env, addr, "controller-probe")
	client.Send(protocol.NewApiVersionsRequest(), 0, requestProbeTimeout, func(_ protocol.Response, err error) {
		client.Close()
		done(probeResult{err: err})
	})
}

// probeConnect opens a connection and closes it again.
func (c *Controller) probeConnect(addr string, done func(probeResult)) {
	c.env.Net().Dial(addr, env.DialOptions{Timeout: connectProbeTimeout}, &connectProbe{done: done})
}

type connectProbe struct {
	result probeResult
	done   func(probeResult)
}

func (p *connectProbe) Opened(c env.Conn) {
	p.result.local, p.result.remote = c.LocalAddr(), c.RemoteAddr()
	c.Close()
}

func (p *connectProbe) Message(_ env.Conn, b *env.Buffer) { b.Release() }

func (p *connectProbe) Closed(_ env.Conn, err error) {
	if p.result.remote == "" {
		p.result.err = err
	}
	p.done(p.result)
}
