package cluster

import (
	"context"
	"log/slog"
	"sync/atomic"
)

// MuteWarnings drops the nodes' further warnings. It precedes a kill of all nodes, during which the
// last ones would warn about the first.
func (c *Cluster) MuteWarnings() { c.isMuted.Store(true) }

// mutingHandler is the handler behind MuteWarnings.
type mutingHandler struct {
	slog.Handler
	isMuted *atomic.Bool
}

func (h mutingHandler) Handle(ctx context.Context, r slog.Record) error {
	if r.Level == slog.LevelWarn && h.isMuted.Load() {
		return nil
	}
	return h.Handler.Handle(ctx, r)
}

func (h mutingHandler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return mutingHandler{h.Handler.WithAttrs(attrs), h.isMuted}
}

func (h mutingHandler) WithGroup(name string) slog.Handler {
	return mutingHandler{h.Handler.WithGroup(name), h.isMuted}
}
