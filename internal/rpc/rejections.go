package rpc

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/limits/budget"
)

// maxRejectionText bounds the characters of each value that a client controls.
const maxRejectionText = 300

// Mistake is an error that a client's settings or data cause, and that someone has to hear of.
type Mistake struct {
	Err    error // a protocol error, whose text is its name
	Remedy string
	// Transient marks an error that a correct client also gets now and then, and recovers from. It is
	// logged at INFO instead of WARN.
	Transient bool
}

// RejectionLog logs the requests that fail by a Mistake. Clients repeat such requests, so each
// mistake gets at most one line a second, and one a minute for each client.
type RejectionLog struct {
	env      env.Env
	message  string
	mistakes []Mistake
	tallies  []*budget.Tally // one for each of mistakes
}

// NewRejectionLog returns a log whose lines have the given message.
func NewRejectionLog(e env.Env, message string, mistakes ...Mistake) *RejectionLog {
	l := &RejectionLog{env: e, message: message, mistakes: mistakes}
	for range mistakes {
		l.tallies = append(l.tallies, budget.NewTally(e.Monotonic))
	}
	return l
}

// Note passes err to ctx.Explain, and logs it if it is one of the log's mistakes and a line is due. key and name say what the
// request was about, such as "group" and its id. Call it before responding, while ctx is valid.
func (l *RejectionLog) Note(ctx *Context, err error, key, name string) {
	if err == nil || ctx == nil {
		return
	}
	ctx.Explain(err)
	for i, m := range l.mistakes {
		if !errors.Is(err, m.Err) {
			continue
		}
		client := ctx.Client()
		if !l.tallies[i].Count(client) {
			return
		}
		code := m.Err.Error()
		attrs := []slog.Attr{slog.String(key, clip(name)), slog.String("error", code)}
		if reason := err.Error(); reason != code {
			attrs = append(attrs, slog.String("reason", clip(strings.TrimPrefix(reason, code+": "))))
		}
		attrs = append(attrs, slog.String("clientId", clip(client.ID)), slog.String("principal", clip(client.Principal)),
			slog.String("address", client.Address), slog.String("remedy", m.Remedy))
		level := slog.LevelWarn
		if m.Transient {
			level = slog.LevelInfo
		}
		l.env.Logger().LogAttrs(context.Background(), level, l.message, attrs...) //nolint:sloglint // constant for each log
		return
	}
}

func clip(text string) string { return fmt.Sprintf("%.*s", maxRejectionText, text) }
