package logdir

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/logging/logattr"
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
	logSetAside  eventKind = "set aside"
	strayRenamed eventKind = "stray"
	moveStarted  eventKind = "move started"
	moveFinished eventKind = "move finished"
)

// The first linesPerWindow events of each eventWindow get a line of their own.
const (
	linesPerWindow = 5
	eventWindow    = 10 * time.Second
)

// eventLog writes the INFO messages about single logs, and keeps their number small without leaving
// an event out. Events beyond linesPerWindow are collected into one summary for each kind and
// reason. An operation that removes records must flush those summaries before it ends, so that a
// crash afterwards cannot keep the removal out of the server's log.
type eventLog struct {
	env env.Env

	mu        sync.Mutex // no other lock is taken while it is held
	windowEnd time.Duration
	lines     int             // in the current window
	pending   []*eventSummary // not logged yet
	// hasTruncations is set while pending has a summary for which isTruncation is true. It is
	// written under mu, and lets replica fetchers check for such a summary without the lock.
	hasTruncations atomic.Bool
}

// eventSummary lists the partitions that had the same kind of event for the same reason.
type eventSummary struct {
	kind       eventKind
	reason     string
	partitions []storage.TopicPartition
}

// isTruncation reports whether the events removed records from either end of a log that still
// exists, other than by retention.
func (s *eventSummary) isTruncation() bool { return s.kind == truncated || s.kind == startAdvanced }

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

// summarize adds an event to its summary and returns true. If the current window has a line left,
// it uses up that line instead and returns false, and the caller logs the event by itself.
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
	if e.pending[i].isTruncation() {
		e.hasTruncations.Store(true)
	}
	return true
}

// flush logs all pending summaries.
func (e *eventLog) flush() {
	e.mu.Lock()
	summaries := e.pending
	e.pending = nil
	e.hasTruncations.Store(false)
	e.mu.Unlock()
	e.writeSummaries(summaries)
}

// flushTruncations logs the pending summaries of truncations, and leaves the others pending.
func (e *eventLog) flushTruncations() {
	if !e.hasTruncations.Load() {
		return
	}
	e.mu.Lock()
	summaries := slices.DeleteFunc(slices.Clone(e.pending), func(s *eventSummary) bool { return !s.isTruncation() })
	e.pending = slices.DeleteFunc(e.pending, (*eventSummary).isTruncation)
	e.hasTruncations.Store(false)
	e.mu.Unlock()
	e.writeSummaries(summaries)
}

func (e *eventLog) writeSummaries(summaries []*eventSummary) {
	for _, s := range summaries {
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
	case logSetAside:
		logger.Warn("Set a log aside to copy its partition again; it is deleted once the new copy is whole", attrs...)
	case strayRenamed:
		logger.Warn("Set aside a stray log; it may be the last copy of its records, so remove its *-stray directory only if nobody needs them", attrs...)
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

// ReportSummaries logs the summaries of all recent deletions, truncations and moves. A caller that has
// deleted logs or records calls it when its operation ends.
func (m *Manager) ReportSummaries() { m.events.flush() }

// ReportTruncations is like ReportSummaries, but only for truncations and raised log start offsets. It
// is for frequent callers, such as each round of a replica fetcher: it costs one atomic load if
// there is nothing to log, and does not split the summary of a retention pass or a topic deletion
// that is in progress.
func (m *Manager) ReportTruncations() { m.events.flushTruncations() }
