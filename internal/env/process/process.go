package process

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/real"
)

// ErrKilled is the error of every file access by a killed node.
var ErrKilled = errors.New("the node was killed")

// Env implements env.Env for one incarnation of a node.
type Env struct {
	*real.Env
	opts Options
	gate *gate // blocks callbacks while the node is frozen, and drops them after Kill

	mu     sync.Mutex
	dead   bool
	queues map[env.Queue]struct{} // the underlying queues that are still open
	open   map[io.Closer]struct{} // files, locks, listeners
	conns  map[*conn]struct{}     // connections whose Closed has not been called
}

var _ env.Env = (*Env)(nil)

// New creates the environment of one incarnation. It passes a panic in a callback to o.OnPanic,
// unless the node has already been killed.
func New(o real.Options, opts Options) *Env {
	e := &Env{
		opts: opts, gate: newGate(opts.InBubble),
		queues: map[env.Queue]struct{}{}, open: map[io.Closer]struct{}{}, conns: map[*conn]struct{}{},
	}
	if onPanic := o.OnPanic; onPanic != nil {
		o.OnPanic = func(where string, reason any, stack []byte) {
			if !e.killed() {
				onPanic(where, reason, stack)
			}
		}
	}
	if o.Logger != nil {
		o.Logger = slog.New(&logHandler{o.Logger.Handler(), e})
	}
	o.InBubble = opts.InBubble
	e.Env = real.New(o)
	return e
}

// Freeze stops the node as SIGSTOP does. Its connections stay open, but it does not respond.
func (e *Env) Freeze() { e.gate.update(func() { e.gate.frozen = true }) }

// Thaw resumes a frozen node.
func (e *Env) Thaw() { e.gate.update(func() { e.gate.frozen = false }) }

// CutOff holds back the node's traffic in both directions until Reconnect. If addresses are given,
// it affects only the connections that this node has dialled to them.
func (e *Env) CutOff(addresses ...string) {
	e.gate.update(func() {
		e.gate.cutAll = e.gate.cutAll || len(addresses) == 0
		for _, a := range addresses {
			e.gate.cutAddrs[a] = true
		}
	})
}

// Reconnect undoes CutOff for the given addresses, or entirely if there are none. Held frames are
// then delivered.
func (e *Env) Reconnect(addresses ...string) {
	e.gate.update(func() {
		if len(addresses) == 0 {
			e.gate.cutAll = false
			clear(e.gate.cutAddrs)
		}
		for _, a := range addresses {
			delete(e.gate.cutAddrs, a)
		}
	})
	e.mu.Lock()
	conns := make([]*conn, 0, len(e.conns))
	for k := range e.conns {
		conns = append(conns, k)
	}
	e.mu.Unlock()
	for _, k := range conns {
		e.gate.mu.Lock()
		stillCutOff := k.isCutOff()
		e.gate.mu.Unlock()
		if !stillCutOff {
			k.flush()
		}
	}
}

// Kill ends the node as SIGKILL does. It returns once all of the node's goroutines, sockets, files
// and locks are released.
func (e *Env) Kill() {
	e.gate.update(func() { e.gate.killed = true })
	e.mu.Lock()
	e.dead = true
	conns, queues, open := e.conns, e.queues, e.open
	e.conns, e.queues, e.open = nil, nil, nil
	e.mu.Unlock()
	for c := range open {
		if l, ok := c.(env.Listener); ok {
			_ = l.Close()
			delete(open, c)
		}
	}
	for k := range conns {
		k.awaitDial()
		k.Close()
		<-k.closed
	}
	e.gate.await(func() bool { return e.gate.running == 0 && e.gate.sending == 0 })
	var closing sync.WaitGroup
	for q := range queues {
		closing.Add(1)
		q.Close(closing.Done)
	}
	closing.Wait()
	for c := range open {
		_ = c.Close()
	}
}

// logHandler drops the log lines of a killed node.
type logHandler struct {
	slog.Handler
	e *Env
}

func (h *logHandler) Enabled(ctx context.Context, l slog.Level) bool {
	return h.Handler.Enabled(ctx, l) && !h.e.killed()
}

// Handle checks again, because a node's own log levels bypass Enabled.
func (h *logHandler) Handle(ctx context.Context, r slog.Record) error {
	if h.e.killed() {
		return nil
	}
	return h.Handler.Handle(ctx, r)
}

func (h *logHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &logHandler{h.Handler.WithAttrs(attrs), h.e}
}

func (h *logHandler) WithGroup(name string) slog.Handler {
	return &logHandler{h.Handler.WithGroup(name), h.e}
}

func (e *Env) killed() bool {
	e.gate.mu.Lock()
	defer e.gate.mu.Unlock()
	return e.gate.killed
}

// AfterFunc runs fn unless the node is dead by then.
func (e *Env) AfterFunc(d time.Duration, fn func()) env.Timer {
	return e.Env.AfterFunc(d, func() { e.gate.run(fn) })
}

// Go runs fn on a goroutine.
func (e *Env) Go(name string, fn func()) {
	e.Env.Go(name, func() { e.gate.run(fn) })
}

// NewQueue creates a queue whose functions wait while the node is frozen, and are dropped after
// Kill.
func (e *Env) NewQueue(name string) env.Queue {
	q := e.Env.NewQueue(name)
	e.mu.Lock()
	defer e.mu.Unlock()
	if e.dead {
		q.Close(nil)
	} else {
		e.queues[q] = struct{}{}
	}
	if queueAppends(name) {
		return &queue{q, e, e.gate.holdsAppends}
	}
	return &queue{q, e, nil}
}

type queue struct {
	env.Queue
	e       *Env
	blocked func() bool // may be nil
}

// abandonment is a function that Kill calls after it has closed the queues.
type abandonment struct{ fn func() }

func (a *abandonment) Close() error {
	a.fn()
	return nil
}

// OnAbandon implements env.Abandoner.
func (q *queue) OnAbandon(fn func()) { _ = q.e.track(&abandonment{fn}) } // a killed node calls fn at once

func (q *queue) Post(name string, fn func()) {
	q.Queue.Post(name, func() { q.e.gate.runUnblocked(q.blocked, fn) })
}

func (q *queue) After(d time.Duration, name string, fn func()) env.Timer {
	return q.Queue.After(d, name, func() { q.e.gate.runUnblocked(q.blocked, fn) })
}

func (q *queue) Close(done func()) {
	q.Queue.Close(func() {
		q.e.mu.Lock()
		delete(q.e.queues, q.Queue)
		q.e.mu.Unlock()
		if done != nil {
			q.e.gate.run(done)
		}
	})
}
