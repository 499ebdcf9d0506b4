package serve

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/cli/systemd"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/logging"
)

// logOutputs are the destinations of a process's log: a standard stream and the files that
// ottla.log.files names. The nodes of one process share them.
type logOutputs struct {
	stream    *logging.Queue
	toJournal bool // the stream leads to systemd's journal
	level     slog.Level
	files     map[string]*logFile
	first     atomic.Pointer[slog.Logger] // reports dropped lines
}

const (
	// maxQueuedLog is how many bytes of lines wait for one output before further lines are dropped.
	maxQueuedLog = 4 << 20
	// logFlushTimeout is how long an exiting process waits for one output.
	logFlushTimeout = 5 * time.Second
)

func newLogOutputs(stream io.Writer, level slog.Level) *logOutputs {
	o := &logOutputs{toJournal: systemd.IsJournal(stream), level: level, files: map[string]*logFile{}}
	o.stream = o.queue(stream, "standard stream")
	return o
}

func (o *logOutputs) queue(w io.Writer, name string) *logging.Queue {
	return logging.NewQueue(w, maxQueuedLog, func(dropped int) {
		o.first.Load().Warn("Dropped log lines because their output was blocked; check the process that reads it", "output", name, "lines", dropped)
	})
}

// logger returns the logger that a node's settings describe.
func (o *logOutputs) logger(cfg *config.Node) (*slog.Logger, error) {
	paths, err := logging.ParseAssignments(cfg.List(logging.FilesKey))
	if err != nil {
		return nil, fmt.Errorf("ottla.log.files: %w", err)
	}
	r := &logRouter{json: cfg.String(logging.FormatKey) == "json"}
	r.handlers = logging.ByLogger[slog.Handler]{logging.Root: o.handler(o.stream, r.json)}
	if o.toJournal {
		r.handlers[logging.Root] = systemd.Handler(o.stream, func(w io.Writer) slog.Handler { return o.handler(w, r.json) })
	}
	for name, path := range paths {
		if o.files[path] == nil {
			f := &logFile{path: path, fallback: o.stream}
			if err := f.open(); err != nil {
				return nil, fmt.Errorf("ottla.log.files: %w", err)
			}
			f.queue, o.files[path] = o.queue(f, path), f
		}
		r.handlers[name] = o.handler(o.files[path].queue, r.json)
	}
	log := slog.New(r)
	o.first.CompareAndSwap(nil, log)
	return log, nil
}

func (o *logOutputs) handler(w io.Writer, json bool) slog.Handler {
	if json {
		return slog.NewJSONHandler(w, &slog.HandlerOptions{Level: o.level, ReplaceAttr: jsonAttr})
	}
	return newServerLog(w, o.level)
}

// jsonAttr keeps numbers, booleans and times, and prints other values as the text format does.
func jsonAttr(_ []string, a slog.Attr) slog.Attr {
	if k := a.Value.Kind(); k == slog.KindString || k == slog.KindAny || k == slog.KindDuration {
		a.Value = slog.StringValue(cut(a.Value.String()))
	}
	return a
}

func (o *logOutputs) flush() {
	for _, f := range o.files {
		f.queue.Flush(logFlushTimeout)
	}
	o.stream.Flush(logFlushTimeout) // last, because it is the files' fallback
}

func (o *logOutputs) close() {
	o.flush()
	for _, f := range o.files {
		if f.mu.TryLock() { // a write to a hung disk holds the lock
			_ = f.file.Close() // nothing is buffered
			f.mu.Unlock()
		}
	}
}

// exitOnPanic is the real.Options.OnPanic of a server: it writes the reason before it exits.
func (o *logOutputs) exitOnPanic(where string, reason any, stack []byte) {
	o.first.Load().Error("Stopping the node after an internal error; please report it with this stack",
		"where", where, "reason", fmt.Sprint(reason), "stack", string(stack))
	o.flush()
	os.Exit(1)
}

// logRouter gives each record to the handler of its logger.
type logRouter struct {
	handlers logging.ByLogger[slog.Handler]
	json     bool
}

func (r *logRouter) Enabled(ctx context.Context, level slog.Level) bool {
	return r.handlers[logging.Root].Enabled(ctx, level)
}

func (r *logRouter) Handle(ctx context.Context, record slog.Record) error {
	name := logging.Root
	if r.json || len(r.handlers) > 1 {
		name = logging.LoggerOf(&record)
	}
	if r.json {
		record = named(&record, name)
	}
	return r.handlers.Lookup(name).Handle(ctx, record)
}

// named adds the logger's name, and renames attributes that would repeat a key of every JSON line.
func named(r *slog.Record, logger string) slog.Record {
	out := slog.NewRecord(r.Time, r.Level, r.Message, r.PC)
	out.AddAttrs(slog.String("logger", logger))
	r.Attrs(func(a slog.Attr) bool {
		switch a.Key {
		case "logger", slog.TimeKey, slog.LevelKey, slog.MessageKey:
			a.Key += "_"
		}
		out.AddAttrs(a)
		return true
	})
	return out
}

func (r *logRouter) WithAttrs(attrs []slog.Attr) slog.Handler {
	out := &logRouter{json: r.json, handlers: logging.ByLogger[slog.Handler]{}}
	for name, h := range r.handlers {
		out.handlers[name] = h.WithAttrs(attrs)
	}
	return out
}

func (r *logRouter) WithGroup(string) slog.Handler { return r }

// logFile appends to a path. It starts a new file within a second after logrotate has moved the old
// one, because SIGHUP shuts the node down. Lines that it cannot write go to fallback.
type logFile struct {
	path     string
	fallback io.Writer
	queue    *logging.Queue // in front of this file

	mu      sync.Mutex
	file    *os.File
	checked time.Time
}

func (f *logFile) open() error {
	if err := os.MkdirAll(filepath.Dir(f.path), 0o750); err != nil {
		return err
	}
	next, err := os.OpenFile(f.path, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o640)
	if err != nil {
		return err
	}
	if f.file != nil {
		_ = f.file.Close() // nothing is buffered
	}
	f.file = next
	return nil
}

func (f *logFile) moved() bool {
	open, err := f.file.Stat()
	if err != nil {
		return false // closed
	}
	current, err := os.Stat(f.path)
	return err != nil || !os.SameFile(open, current)
}

func (f *logFile) Write(line []byte) (int, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if time.Since(f.checked) >= time.Second {
		if f.checked = time.Now(); f.moved() {
			_ = f.open() // after a failure the old file stays in use
		}
	}
	if _, err := f.file.Write(line); err != nil {
		return f.fallback.Write(line)
	}
	return len(line), nil
}

// NewLogHandler returns the server's text format for another long-running command.
func NewLogHandler(w io.Writer, level slog.Level) slog.Handler { return newServerLog(w, level) }
