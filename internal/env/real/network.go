package real

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/bind"
)

type network struct {
	env        *Env
	open       func(addr string) (net.Listener, error)
	customDial func(ctx context.Context, addr string) (net.Conn, error) // nil for TCP

	lookups dnsFallback
}

const (
	defaultDialTimeout = 30 * time.Second
	defaultMaxMessage  = 100 << 20
)

// Listen binds the port before it returns, and then accepts connections on a goroutine.
func (n *network) Listen(addr string, o env.ListenOptions, accept func(env.Conn) env.Handler) (env.Listener, error) {
	l, err := n.open(addr)
	if err != nil {
		return nil, err
	}
	if o.Backlog > 0 {
		if err := setBacklog(l, o.Backlog); err != nil {
			n.env.logger.Warn("Cannot apply socket.listen.backlog.size; the listener uses the system's default", "listener", addr, "error", err)
		}
	}
	if o.ReceiveBuffer > 0 {
		_ = setReceiveBuffer(l, o.ReceiveBuffer) // setBufferSizes also sets it on each connection
	}
	ln := &listener{l: l, closed: make(chan struct{})}
	go n.acceptLoop(ln, o, accept)
	return ln, nil
}

type listener struct {
	l      net.Listener
	closed chan struct{}
}

func (l *listener) Addr() string { return l.l.Addr().String() }

func (l *listener) Close() error {
	err := l.l.Close()
	if err == nil { // only the first Close succeeds
		close(l.closed)
	}
	return err
}

func (n *network) acceptLoop(l *listener, o env.ListenOptions, accept func(env.Conn) env.Handler) {
	backoff, handshakes := time.Millisecond, newHandshakeTurns()
	for {
		c, err := l.l.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // usually EMFILE; wait for descriptors to be closed
			n.env.logger.Warn("Cannot accept a connection; check the limit on open files", "listener", l.Addr(), "error", err)
			select {
			case <-l.closed:
				return
			case <-time.After(backoff):
			}
			backoff = min(2*backoff, time.Second)
			continue
		}
		backoff = time.Millisecond
		k := newConn(n.env, o.MaxMessage, o.IdleTimeout)
		k.accepted = true
		k.remote = c.RemoteAddr().String()
		c = bind.Unwrap(c)
		setBufferSizes(c, o)
		k.buffers.attach(c, o, largestSendBuffer()) // read each time, because operators tune a running machine
		if o.TLS != nil {
			c = tls.Server(newBatchingConn(c), o.TLS)
		}
		if !k.passGate(o.Gate) || !k.attach(c) {
			_ = c.Close()
			continue
		}
		go k.run(func() bool {
			k.handler = accept(k)
			return k.handler != nil && k.handshake(o.HandshakeTimeout, handshakes)
		})
	}
}

// setBufferSizes applies the configured socket buffer sizes. The kernel may clip a size, and stops
// auto-tuning a buffer whose size is set.
func setBufferSizes(c net.Conn, o env.ListenOptions) {
	t, ok := c.(*net.TCPConn)
	if !ok {
		return
	}
	if o.SendBuffer > 0 {
		_ = t.SetWriteBuffer(o.SendBuffer)
	}
	if o.ReceiveBuffer > 0 {
		_ = t.SetReadBuffer(o.ReceiveBuffer)
	}
}

// Dial connects on a new goroutine. Frames that are sent meanwhile are queued.
func (n *network) Dial(addr string, o env.DialOptions, h env.Handler) env.Conn {
	if o.Timeout == 0 {
		o.Timeout = defaultDialTimeout
	}
	if o.MaxMessage == 0 {
		o.MaxMessage = defaultMaxMessage
	}
	ctx, cancel := context.WithTimeout(context.Background(), o.Timeout)
	k := newConn(n.env, o.MaxMessage, 0)
	k.handler, k.remote, k.cancelDial = h, addr, cancel
	go k.run(func() bool {
		defer cancel()
		c, err := n.dial(ctx, addr, o)
		if err != nil {
			k.closeWith(err)
			return false
		}
		k.mu.Lock()
		k.remote = c.RemoteAddr().String() // the address that the name resolved to
		k.mu.Unlock()
		if !k.attach(c) {
			return false
		}
		h.Opened(k)
		k.mu.Lock()
		k.startWriting()
		k.mu.Unlock()
		return true
	})
	return k
}

func (n *network) connect(ctx context.Context, addr string, o env.DialOptions) (net.Conn, error) {
	if n.customDial == nil {
		return n.lookups.connect(ctx, addr, o.ReceiveBuffer, n.env.logger)
	}
	c, err := n.customDial(ctx, addr)
	if isRefused(err) {
		return nil, env.Refused(err)
	}
	return c, err
}

// fallbackError is an error of VerifyConnection after which another configuration may succeed.
type fallbackError interface {
	error
	Fallback() *tls.Config // nil if there is none
}

func (n *network) dial(ctx context.Context, addr string, o env.DialOptions) (net.Conn, error) {
	c, err := n.connect(ctx, addr, o)
	if t, ok := c.(*net.TCPConn); ok && o.ResetOnClose {
		_ = t.SetLinger(0) // fails only if the connection is broken already
	}
	config := o.TLS
	if err != nil || config == nil {
		return c, err
	}
	if config.ServerName == "" && !config.InsecureSkipVerify {
		if host, _, err := net.SplitHostPort(addr); err == nil {
			config = config.Clone()
			config.ServerName = host
		}
	}
	t := tls.Client(newBatchingConn(c), config)
	if err := t.HandshakeContext(ctx); err != nil {
		_ = c.Close() // the handshake may have closed it
		if first, ok := errors.AsType[fallbackError](err); ok && first.Fallback() != nil {
			o.TLS = first.Fallback()
			second, err := n.dial(ctx, addr, o)
			if err != nil {
				return nil, fmt.Errorf("%w (second attempt: %w)", first, err)
			}
			return second, nil
		}
		if ctx.Err() == nil {
			err = handshakeError(err)
		}
		return nil, err
	}
	return t, nil
}
