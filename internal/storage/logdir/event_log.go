package logdir

import (
	"slices"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/logattr"
	"github.com/ottla-io/ottla/internal/storage"
)

// eventKind is the kind of an event that happens to one partition's log. Many partitions often have
// the same event at once, for example when a topic is deleted.
type eventKind string

const (
	truncated       = eventKind(storage.Truncation)
	startAdvanced   = eventKind(storage.StartAdvance)
	segmentsDeleted = eventKind(storage.SegmentDeletion)

	logDeleted   eventKind = "deletion"
	strayRenamed eventKind = "stray"
	moveStarted  eventKind = "move started"
	moveFinished eventKind = "move finished"
)

// The first linesPerWindow events of each eventWindow get a line of their own.
const (
	linesPerWindow = 5
	eventWindow    = 10 * time.Second
)

// eventLog keeps the main log short without leaving an event out. Events beyond linesPerWindow are
// counted by kind and reason, and flush logs one summary for each. The Manager's periodic tasks call
// flush, so no summary stays pending for long.
type eventLog struct {
	env env.Env

	mu        sync.Mutex // no other lock is taken while it is held
	windowEnd time.Duration
	lines     int // in the current window
	pending   []*eventSummary
}

type eventSummary struct {
	kind       eventKind
	reason     string
	partitions []storage.TopicPartition
}

// removal is the LogOptions.OnRemoval of all logs.
func (e *eventLog) removal(r storage.Removal) {
	e.log(eventKind(r.Kind), r.TopicPartition, r.Reason, "firstRemovedOffset", r.From, "lastRemovedOffset", r.To-1)
}

// log logs an event or adds it to a summary. reason may be empty.
func (e *eventLog) log(kind eventKind, tp storage.TopicPartition, reason string, details ...any) {
	attrs := withReason(append([]any{"partition", tp}, details...), reason)
	if e.summarize(kind, tp, reason) {
		logDetails(e.env.Logger(), kind, attrs)
		return
	}
	e.write(kind, attrs)
}

// summarize adds an event to its summary and returns true, unless the window has a line left.
func (e *eventLog) summarize(kind eventKind, tp storage.TopicPartition, reason string) bool {
	now := e.env.Monotonic()
	e.mu.Lock()
	defer e.mu.Unlock()
	if now >= e.windowEnd {
		e.windowEnd, e.lines = now+eventWindow, 0
	}
	if e.lines < linesPerWindow {
		e.lines++
		return false
	}
	i := slices.IndexFunc(e.pending, func(s *eventSummary) bool { return s.kind == kind && s.reason == reason })
	if i < 0 {
		i = len(e.pending)
		e.pending = append(e.pending, &eventSummary{kind: kind, reason: reason})
	}
	e.pending[i].partitions = append(e.pending[i].partitions, tp)
	return true
}

// flush logs the pending summaries.
func (e *eventLog) flush() {
	e.mu.Lock()
	pending := e.pending
	e.pending = nil
	e.mu.Unlock()
	for _, s := range pending {
		slices.SortFunc(s.partitions, storage.TopicPartition.Compare)
		partitions := slices.Compact(s.partitions)
		e.write(s.kind, withReason([]any{"count", len(partitions), "partitions", logattr.List(partitions)}, s.reason))
	}
}

func (e *eventLog) write(kind eventKind, attrs []any) {
	switch logger := e.env.Logger(); kind {
	case truncated:
		logger.Info("Truncated log", attrs...)
	case startAdvanced:
		logger.Info("Deleted records by raising the log start offset", attrs...)
	case segmentsDeleted:
		logger.Info("Deleted log segments", attrs...)
	case logDeleted:
		logger.Info("Deleted log", attrs...)
	case strayRenamed:
		logger.Warn("Set aside a stray log; remove its *-stray directory to free the space", attrs...)
	case moveStarted:
		logger.Info("Started moving log to another directory", attrs...)
	case moveFinished:
		logger.Info("Moved log to another directory", attrs...)
	}
}

func withReason(attrs []any, reason string) []any {
	if reason == "" {
		return attrs
	}
	return append(attrs, "reason", reason)
}

// LogSummaries logs the summaries of recent deletions, truncations and moves. The periodic tasks do
// that too, but a caller that has just changed many logs can make them appear at once.
func (m *Manager) LogSummaries() { m.events.flush() }
