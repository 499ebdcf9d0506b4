package server

import (
	"log/slog"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

// linesPerSecond is the most lines that a disconnectLog writes in a second. It skips further lines,
// and the next line that it writes says how many were skipped.
const linesPerSecond = 20

// disconnectLog writes one line for each connection that is closed because of the client's
// behavior.
type disconnectLog struct {
	env env.Env

	mu          sync.Mutex
	windowStart time.Duration
	lines       int // the lines offered since windowStart
	skipped     int // the lines skipped since the last one that was written
}

func newDisconnectLog(e env.Env) *disconnectLog { return &disconnectLog{env: e} }

// log writes the line for one connection, unless linesPerSecond is exceeded. err may be nil.
func (g *disconnectLog) log(reason string, conn *connection, err error, details ...slog.Attr) {
	g.mu.Lock()
	if now := g.env.Monotonic(); now-g.windowStart >= time.Second {
		g.windowStart, g.lines = now, 0
	}
	g.lines++
	if g.lines > linesPerSecond {
		g.skipped++
		g.mu.Unlock()
		return
	}
	skipped := g.skipped
	g.skipped = 0
	g.mu.Unlock()
	args := []any{"reason", reason, "peer", conn.remote, "listener", conn.listener.name}
	for _, detail := range details {
		args = append(args, detail)
	}
	if err != nil {
		args = append(args, "error", err)
	}
	if skipped > 0 {
		args = append(args, "notLogged", skipped)
	}
	g.env.Logger().Warn("Closing connection", args...)
}
