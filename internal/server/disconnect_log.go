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

	mu            sync.Mutex
	windowStart   time.Duration
	linesInWindow int // the lines written or skipped since windowStart
	skipped       int // the lines skipped since the last one that was written
}

func newDisconnectLog(e env.Env) *disconnectLog { return &disconnectLog{env: e} }

// log writes the line for one connection, unless linesPerSecond is exceeded, and counts the connection in the
// table of refusals. err may be nil.
func (l *disconnectLog) log(reason string, conn *connection, err error, details ...slog.Attr) {
	conn.noteClosed(reason, err)
	l.mu.Lock()
	if now := l.env.Monotonic(); now-l.windowStart >= time.Second {
		l.windowStart, l.linesInWindow = now, 0
	}
	l.linesInWindow++
	if l.linesInWindow > linesPerSecond {
		l.skipped++
		l.mu.Unlock()
		return
	}
	skipped := l.skipped
	l.skipped = 0
	l.mu.Unlock()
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
	l.env.Logger().Warn("Closing connection", args...)
}

// limitOf names the setting that has limited a frame. A login has a lower limit than a request.
func (s *Server) limitOf(frame *env.FrameError) slog.Attr {
	if frame.Limit < s.opts.MaxRequest {
		return slog.String("limit", "sasl.server.max.receive.size")
	}
	return slog.String("limit", "socket.request.max.bytes")
}
