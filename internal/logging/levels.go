package logging

import (
	"context"
	"log/slog"
	"maps"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
)

// Root is the logger that all others inherit their level from.
const Root = "root"

const (
	requestLogger     = "kafka.request.logger"
	stateChangeLogger = "state.change.logger"
)

// stateChangeFile is the name of the files, in any package, that log to stateChangeLogger.
const stateChangeFile = "/state_change_log.go"

// levels are the level names of log4j.
var levels = map[string]slog.Level{
	"TRACE": slog.LevelDebug - 4, "DEBUG": slog.LevelDebug, "INFO": slog.LevelInfo,
	"WARN": slog.LevelWarn, "ERROR": slog.LevelError, "FATAL": slog.LevelError + 4,
}

// loggers assigns source files to loggers, which are named after the matching part of Kafka. The
// first match counts.
var loggers = []struct{ source, name string }{
	{"server/request_log.go", requestLogger},
	{"server/authz/", "kafka.authorizer.logger"},
	{"security/", "org.apache.kafka.common.security"},
	{"server/", "kafka.network"},
	{"limits/admission/", "kafka.network"},
	{"rpc/", "org.apache.kafka.clients.NetworkClient"},
	{"controller/", "org.apache.kafka.controller"},
	{"raft/", "org.apache.kafka.raft"},
	{"image/", "org.apache.kafka.image"},
	{"coordinator/", "org.apache.kafka.coordinator"},
	{"storage/clean", "org.apache.kafka.storage.internals.log.LogCleaner"},
	{"storage/", "org.apache.kafka.storage"},
	{"replica/", "kafka.server.ReplicaManager"},
	{"broker/handle_", "kafka.server.KafkaApis"},
	{"", "kafka.server"},
}

// Names lists the loggers, sorted.
func Names() []string {
	names := []string{Root, "kafka", "org.apache.kafka", stateChangeLogger}
	for _, l := range loggers {
		names = append(names, l.name)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// LevelNames lists the valid levels, sorted by name.
func LevelNames() []string { return slices.Sorted(maps.Keys(levels)) }

// Levels holds the level of each logger. Any goroutine may use it.
type Levels struct {
	lowest slog.LevelVar // of all loggers

	mu  sync.Mutex                        // serialises changes
	set atomic.Pointer[map[string]string] // logger → level name; replaced, never changed
}

// Wrap returns a logger that writes to the handler of log, and the levels that filter it. The root
// level starts as the lowest one that log has enabled.
func Wrap(log *slog.Logger) (*slog.Logger, *Levels) {
	root := "FATAL"
	for _, name := range []string{"ERROR", "WARN", "INFO", "DEBUG"} {
		if log.Enabled(context.Background(), levels[name]) {
			root = name
		}
	}
	l := new(Levels)
	l.set.Store(&map[string]string{requestLogger: "WARN"}) // root=DEBUG does not log every request
	l.Set(Root, root)
	return slog.New(&handler{log.Handler(), l}), l
}

// Get returns the level of a logger: its own, or that of its nearest ancestor.
func (l *Levels) Get(name string) string {
	return ByLogger[string](*l.set.Load()).Lookup(name)
}

// Set gives a logger one of LevelNames. An empty level makes the logger inherit again.
func (l *Levels) Set(name, level string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	set := maps.Clone(*l.set.Load())
	if set[name] = level; level == "" {
		delete(set, name)
	}
	lowest := levels["FATAL"]
	for _, level := range set {
		lowest = min(lowest, levels[level])
	}
	l.set.Store(&set)
	l.lowest.Set(lowest)
}

// handler filters records by the level of the logger that their source file belongs to.
type handler struct {
	next   slog.Handler
	levels *Levels
}

func (h *handler) Enabled(_ context.Context, level slog.Level) bool {
	return level >= h.levels.lowest.Level()
}

func (h *handler) Handle(ctx context.Context, r slog.Record) error {
	if r.Level < levels[h.levels.Get(loggerAt(r.PC))] {
		return nil
	}
	return h.next.Handle(ctx, r)
}

func (h *handler) WithAttrs(attrs []slog.Attr) slog.Handler {
	return &handler{h.next.WithAttrs(attrs), h.levels}
}

func (h *handler) WithGroup(name string) slog.Handler {
	return &handler{h.next.WithGroup(name), h.levels}
}

// loggerAt returns the logger of the code at a program counter.
func loggerAt(pc uintptr) string {
	const top = "/internal/"
	frame, _ := runtime.CallersFrames([]uintptr{pc}).Next()
	if strings.HasSuffix(frame.File, stateChangeFile) {
		return stateChangeLogger
	}
	if i := strings.LastIndex(frame.File, top); i >= 0 {
		for _, l := range loggers {
			if strings.HasPrefix(frame.File[i+len(top):], l.source) {
				return l.name
			}
		}
	}
	return Root
}
