package earlyfencing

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
	err                   error
	localAddr, remoteAddr string // set only by a connect probe that was accepted
}

func (r probeResult) refused() bool { return errors.Is(r.err, env.ErrRefused) }

func (r probeResult) unresponsive() bool { return r.refused() || errors.Is(r.err, rpc.ErrTimeout) }

func (r probeResult) timedOut() bool { return errors.Is(r.err, rpc.ErrTimeout) }

// served reports whether a live server handled a request probe. A plaintext listener responds to
// the probe, and a TLS listener closes the connection.
func (r probeResult) served() bool { return r.err == nil || errors.Is(r.err, rpc.ErrDisconnected) }

// probeAll probes addresses concurrently, and calls done on the queue when all results are in.
func (d *Detector) probeAll(addrs []string, p probe, done func([]probeResult)) {
	if len(addrs) == 0 {
		done(nil)
		return
	}
	var results []probeResult
	for _, addr := range addrs {
		p(addr, func(r probeResult) {
			d.Post("probeResult", func() {
				results = append(results, r)
				if len(results) == len(addrs) {
					done(results)
				}
			})
		})
	}
}

// probeRequest sends ApiVersions in plaintext. A live TLS listener responds by closing the
// connection, which also shows that it is alive.
func (d *Detector) probeRequest(addr string, done func(probeResult)) {
	client := rpc.NewClient(d.Env, addr, rpc.ProbeClientID)
	client.Send(protocol.NewApiVersionsRequest(), 0, requestProbeTimeout, func(_ protocol.Response, err error) {
		client.Close()
		done(probeResult{err: err})
	})
}

// probeConnect opens a connection and closes it again.
func (d *Detector) probeConnect(addr string, done func(probeResult)) {
	d.Env.Net().Dial(addr, env.DialOptions{Timeout: connectProbeTimeout}, &connectProbe{done: done})
}

// connectProbe handles the connection of probeConnect.
type connectProbe struct {
	result probeResult
	done   func(probeResult)
}

func (p *connectProbe) Opened(conn env.Conn) {
	p.result.localAddr, p.result.remoteAddr = conn.LocalAddr(), conn.RemoteAddr()
	conn.Close()
}

func (p *connectProbe) Message(_ env.Conn, b *env.Buffer) { b.Release() }

func (p *connectProbe) Closed(_ env.Conn, err error) {
	if p.result.remoteAddr == "" { // the connection never opened
		p.result.err = err
	}
	p.done(p.result)
}
