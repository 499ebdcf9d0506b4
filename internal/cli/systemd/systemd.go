package systemd

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/coreos/go-systemd/v22/journal"
)

// ExitConfig is EX_CONFIG, which the unit has in RestartPreventExitStatus.
const ExitConfig = 78

// Supervised reports whether a unit of Type=notify runs the process.
func Supervised() bool { return os.Getenv("NOTIFY_SOCKET") != "" }

// Started lets systemctl start return.
func Started(status string) { notify(daemon.SdNotifyReady + "\nSTATUS=" + status) }

// Status sets the text that systemctl status shows.
func Status(status string) { notify("STATUS=" + status) }

func notify(state string) {
	if _, err := daemon.SdNotify(false, state); err != nil {
		slog.Warn("Cannot report the state to systemd; check NOTIFY_SOCKET", "error", err)
	}
}

// IsJournal reports whether a standard stream leads to the journal.
func IsJournal(stream io.Writer) (connected bool) {
	switch stream {
	case os.Stdout:
		connected, _ = journal.StdoutIsJournalStream()
	case os.Stderr:
		connected, _ = journal.StderrIsJournalStream()
	}
	return connected
}

// Errors returns a writer whose lines are errors in the journal, if the stream leads there.
func Errors(stream io.Writer) io.Writer {
	if IsJournal(stream) {
		return priorityWriter{stream, journal.PriErr}
	}
	return stream
}

// priorityWriter starts each line with the prefix that the journal takes as its priority. Each
// write must consist of whole lines.
type priorityWriter struct {
	w        io.Writer
	priority journal.Priority
}

func (p priorityWriter) Write(text []byte) (int, error) {
	var out []byte
	for line := range bytes.Lines(text) {
		out = fmt.Appendf(out, "<%d>%s", p.priority, line)
	}
	if _, err := p.w.Write(out); err != nil {
		return 0, err
	}
	return len(text), nil
}

// Handler returns a handler whose lines have the priority of their level. The writer must be safe
// for concurrent use.
func Handler(w io.Writer, newHandler func(io.Writer) slog.Handler) slog.Handler {
	h := byPriority{}
	for _, priority := range []journal.Priority{journal.PriErr, journal.PriWarning, journal.PriInfo, journal.PriDebug} {
		h[priority] = newHandler(priorityWriter{w, priority})
	}
	return h
}

type byPriority map[journal.Priority]slog.Handler

func priorityOf(level slog.Level) journal.Priority {
	switch {
	case level >= slog.LevelError:
		return journal.PriErr
	case level >= slog.LevelWarn:
		return journal.PriWarning
	case level >= slog.LevelInfo:
		return journal.PriInfo
	}
	return journal.PriDebug
}

func (h byPriority) Enabled(ctx context.Context, level slog.Level) bool {
	return h[priorityOf(level)].Enabled(ctx, level)
}

func (h byPriority) Handle(ctx context.Context, record slog.Record) error {
	return h[priorityOf(record.Level)].Handle(ctx, record)
}

func (h byPriority) WithAttrs(attrs []slog.Attr) slog.Handler {
	return h.derive(func(inner slog.Handler) slog.Handler { return inner.WithAttrs(attrs) })
}

func (h byPriority) WithGroup(name string) slog.Handler {
	return h.derive(func(inner slog.Handler) slog.Handler { return inner.WithGroup(name) })
}

func (h byPriority) derive(change func(slog.Handler) slog.Handler) slog.Handler {
	derived := byPriority{}
	for priority, inner := range h {
		derived[priority] = change(inner)
	}
	return derived
}
