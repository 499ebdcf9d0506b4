package real

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

// listenTLS starts a listener that calls compute for each ClientHello, and then refuses it.
func listenTLS(t *testing.T, compute func()) (addr string) {
	t.Helper()
	config := &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		compute()
		return nil, errors.New("refused")
	}}
	l, err := New(Options{}).Net().Listen("127.0.0.1:0", env.ListenOptions{TLS: config, HandshakeTimeout: time.Hour},
		func(env.Conn) env.Handler { return newEcho() })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = l.Close() })
	return l.Addr()
}

func sayHello(addr string) {
	if c, err := tls.DialWithDialer(&net.Dialer{Timeout: 20 * time.Second}, "tcp", addr, &tls.Config{ServerName: "node"}); err == nil {
		_ = c.Close()
	}
}

func TestFewHandshakesComputeAtOnce(t *testing.T) {
	limit := newHandshakeTurns().free
	var computing, served atomic.Int32
	addr := listenTLS(t, func() {
		defer computing.Add(-1)
		if n := computing.Add(1); int(n) > limit {
			t.Errorf("%d handshakes compute at once, want at most %d", n, limit)
		}
		for range 10_000 {
			runtime.Gosched()
		}
		served.Add(1)
	})
	var clients sync.WaitGroup
	for range limit + 20 {
		clients.Go(func() { sayHello(addr) })
	}
	clients.Wait()
	if got := int(served.Load()); got != limit+20 {
		t.Errorf("%d of %d clients had their turn", got, limit+20)
	}
}

func TestStalledHandshakesHoldUpNoOther(t *testing.T) {
	var served atomic.Int32
	addr := listenTLS(t, func() { served.Add(1) })
	for range newHandshakeTurns().free + 5 {
		c, err := net.Dial("tcp", addr)
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		if _, err := c.Write([]byte{22, 3, 1, 1, 0, 1}); err != nil { // the start of a ClientHello
			t.Fatal(err)
		}
	}
	sayHello(addr)
	sayHello(addr)
	if got := served.Load(); got != 2 {
		t.Errorf("%d of 2 clients had their turn", got)
	}
}

// Each signature takes 10 ms, and clients give up after a second. Five times as many arrive as the listener can serve.
func TestAnOverloadedListenerStillConnectsClients(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		turns := &handshakeTurns{free: 1}
		var connected atomic.Int32
		var clients sync.WaitGroup
		for range 5000 {
			clients.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				turn := &handshakeTurn{turns: turns, canceled: ctx.Done()}
				if turn.begin() != nil {
					return
				}
				time.Sleep(10 * time.Millisecond)
				turn.finish()
				time.Sleep(20 * time.Millisecond) // until the client's Finished arrives
				began := time.Now()
				if turn.begin() == nil && ctx.Err() == nil && time.Since(began) == 0 {
					connected.Add(1)
				}
				turn.end()
			})
			time.Sleep(2 * time.Millisecond)
		}
		clients.Wait()
		if got := connected.Load(); got < 500 {
			t.Errorf("%d clients connected in the time of 1,000 signatures, want at least half as many", got)
		}
		if turns.free != 1 || turns.waiting.Len() != 0 {
			t.Errorf("%d turns are free, and %d handshakes wait", turns.free, turns.waiting.Len())
		}
	})
}
