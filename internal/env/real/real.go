// Package real implements env with goroutines and the operating system's clocks, files and sockets.
//
// Called by the commands that run nodes, and by tests that embed one. Each node has its own Env.
//
// Never panics on input from a peer. A panic in a callback is a bug and goes to Options.OnPanic,
// which by default exits the process.
//
// A node must need no system call outside systemd's @system-service. A connection reads its socket
// again before it waits, although that read often finds nothing. Go's poller forgets an earlier event
// when a read begins, so a connection that skipped the read could miss data, and hang.
package real

import (
	"context"
	crand "crypto/rand"
	"crypto/x509"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"net"
	"os"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/bind"
)

// Options configure an Env.
type Options struct {
	Logger *slog.Logger
	// OnPanic receives a panic from a queue, timer, job or connection handler. It must stop the
	// node, whose state is undefined. The queue runs nothing further, and the connection is closed.
	// The default logs the panic and exits with 1.
	OnPanic func(where string, reason any, stack []byte)
	// Listen opens a TCP listener. Default: bind.Listen.
	Listen func(addr string) (net.Listener, error)
	// Dial replaces the name lookup and the TCP connect of outbound connections.
	Dial func(ctx context.Context, addr string) (net.Conn, error)
	// StoreAuthorities are trusted, beside the system's, for the certificate of an S3 server.
	StoreAuthorities []*x509.Certificate
	// InBubble must be set inside a testing/synctest bubble; see startTimer.
	InBubble bool
	// NoFsync skips every fsync. It is for a node whose files are deleted when its process ends.
	NoFsync bool
}

// Env implements env.Env.
type Env struct {
	start   time.Time
	logger  *slog.Logger
	onPanic func(where string, reason any, stack []byte)
	net     *network
	disks   disks

	storeAuthorities []*x509.Certificate
	inBubble         bool
	noFsync          bool

	directWrites atomic.Int32 // writes by Uncork since the last frame arrived; see maxDirectWrites
}

var _ env.Env = (*Env)(nil)

// New creates the environment of one node.
func New(o Options) *Env {
	e := &Env{start: time.Now(), logger: o.Logger, onPanic: o.OnPanic, storeAuthorities: o.StoreAuthorities, inBubble: o.InBubble}
	e.noFsync = o.NoFsync
	if e.logger == nil {
		e.logger = slog.Default()
	}
	if e.onPanic == nil {
		e.onPanic = func(where string, reason any, stack []byte) {
			e.logger.Error("Stopping the node after an internal error; please report it with this stack",
				"where", where, "reason", fmt.Sprint(reason), "stack", string(stack))
			os.Exit(1)
		}
	}
	e.net = &network{env: e, open: o.Listen, customDial: o.Dial}
	if e.net.open == nil {
		e.net.open = bind.Listen
	}
	return e
}

// Now is the wall clock.
func (e *Env) Now() time.Time { return time.Now() }

// Monotonic is the time since New.
func (e *Env) Monotonic() time.Duration { return time.Since(e.start) }

// Logger returns Options.Logger, or the default logger if that is nil.
func (e *Env) Logger() *slog.Logger { return e.logger }

// FS is the operating system's file system.
func (e *Env) FS() env.FS { return osFS{&e.disks, e.noFsync} }

// Net returns the operating system's TCP network.
func (e *Env) Net() env.Network { return e.net }

// Rand returns an unseeded source. Its Read is cryptographically secure.
func (e *Env) Rand() env.Rand { return random{} }

// AfterFunc runs fn on a goroutine of its own.
func (e *Env) AfterFunc(d time.Duration, fn func()) env.Timer {
	return e.startTimer(d, func() { e.guard("timer", "", fn) })
}

// Go runs fn on a goroutine.
func (e *Env) Go(name string, fn func()) {
	go e.guard("job", name, fn)
}

// Each runs the jobs on up to the given number of goroutines.
func (e *Env) Each(name string, threads, n int, fn func(i int)) {
	var next atomic.Int64
	var workers sync.WaitGroup
	for range min(threads, n) {
		workers.Go(func() {
			e.guard("job", name, func() {
				for i := next.Add(1) - 1; i < int64(n); i = next.Add(1) - 1 {
					fn(int(i))
				}
			})
		})
	}
	workers.Wait()
}

// guard runs fn and returns true. If fn panics, guard calls Options.OnPanic and returns false.
// where and name describe fn in that report.
func (e *Env) guard(where, name string, fn func()) (ok bool) {
	defer func() {
		if ok {
			return
		}
		if r := recover(); r != nil { // nil if the goroutine is ending by runtime.Goexit
			if name != "" {
				where += "/" + name
			}
			e.onPanic(where, r, debug.Stack())
		}
	}()
	fn()
	return true
}

type random struct{}

func (random) Uint64() uint64 { return rand.Uint64() }
func (random) IntN(n int) int { return rand.IntN(n) }
func (random) Read(p []byte)  { _, _ = crand.Read(p) } // never fails
