package bind

import (
	"context"
	"errors"
	"net"
	"sync"
)

// pair is one listener over two sockets.
type pair struct {
	sockets   [2]net.Listener
	start     sync.Once // until the first Accept, clients wait in the kernel's queues
	results   chan acceptResult
	closed    <-chan struct{}
	setClosed func()
}

type acceptResult struct {
	conn net.Conn
	err  error
}

func newPair(first, second net.Listener) *pair {
	ctx, cancel := context.WithCancel(context.Background())
	return &pair{sockets: [2]net.Listener{first, second}, results: make(chan acceptResult), closed: ctx.Done(), setClosed: cancel}
}

func (p *pair) Addr() net.Addr { return p.sockets[0].Addr() }

func (p *pair) Accept() (net.Conn, error) {
	p.start.Do(func() {
		for _, socket := range p.sockets {
			go p.acceptFrom(socket)
		}
	})
	select {
	case r := <-p.results:
		return r.conn, r.err
	case <-p.closed:
		return nil, net.ErrClosed
	}
}

// acceptFrom stays one connection ahead of Accept at most, so the caller's limits and backoffs hold.
func (p *pair) acceptFrom(socket net.Listener) {
	for {
		conn, err := socket.Accept()
		select {
		case p.results <- acceptResult{conn, err}:
		case <-p.closed:
			if err == nil {
				_ = conn.Close() // nothing was written
			}
			return
		}
	}
}

func (p *pair) Close() error {
	p.setClosed()
	return errors.Join(p.sockets[0].Close(), p.sockets[1].Close())
}
