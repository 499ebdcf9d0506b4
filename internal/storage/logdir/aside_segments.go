package logdir

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/aside"
)

// Recovery sets aside the segments behind a hole. They go once the log holds their batches again, unless package
// kept has ended them earlier. Until then a condition names them.

// asideCheckInterval is how often the Manager looks at such segments, while there are any.
const asideCheckInterval = 5 * time.Second

// asideWatch lists the logs that have such segments.
type asideWatch struct {
	mu        sync.Mutex
	added     []*asideLog // since the last check
	isRunning bool        // a check is running or scheduled
}

// asideLog belongs to the running check.
type asideLog struct {
	log      *storage.Log
	subject  condition.Subject
	segments []*aside.Segment
}

// watchAsideSegments runs for each log that is opened.
func (m *Manager) watchAsideSegments(d *directory, l *storage.Log) {
	if len(l.SegmentsSetAside()) == 0 {
		return
	}
	tp := l.TopicPartition()
	watched := &asideLog{log: l, subject: condition.Subject{Topic: tp.Topic, Partition: tp.Partition, Directory: d.Path}}
	for _, path := range l.SegmentsSetAside() {
		watched.segments = append(watched.segments, &aside.Segment{Path: path})
	}
	m.opts.Conditions.Raise(condition.SegmentsSetAside, watched.subject, watched.describe())
	m.aside.mu.Lock()
	defer m.aside.mu.Unlock()
	m.aside.added = append(m.aside.added, watched)
	if !m.aside.isRunning {
		m.aside.isRunning = true
		m.checkAsideLater(nil)
	}
}

func (m *Manager) checkAsideLater(logs []*asideLog) {
	m.queue.After(asideCheckInterval, "check segments that are set aside", func() {
		m.env.Go("check-aside-segments", func() { m.checkAside(logs) })
	})
}

// checkAside settles the segments of the logs, and of those that were added, and updates their conditions.
func (m *Manager) checkAside(logs []*asideLog) {
	if m.Stopped() {
		return
	}
	m.aside.mu.Lock()
	logs = append(logs, m.aside.added...)
	m.aside.added = nil
	m.aside.mu.Unlock()
	var remaining []*asideLog
	for _, watched := range logs {
		if m.settleAside(watched) {
			m.opts.Conditions.Clear(condition.SegmentsSetAside, watched.subject)
		} else {
			remaining = append(remaining, watched)
		}
	}
	for _, watched := range remaining { // last, because a log that was opened again has the subject of the closed one
		m.opts.Conditions.Raise(condition.SegmentsSetAside, watched.subject, watched.describe())
	}
	m.aside.mu.Lock()
	defer m.aside.mu.Unlock()
	m.aside.isRunning = len(remaining)+len(m.aside.added) > 0
	if m.aside.isRunning {
		m.checkAsideLater(remaining)
	}
}

// settleAside reports whether nothing of the log is left to watch.
func (m *Manager) settleAside(watched *asideLog) (isDone bool) {
	if watched.log.Unusable() {
		return true
	}
	tp := watched.log.TopicPartition()
	for _, s := range watched.segments {
		wasKept := s.State == aside.Kept
		s.Settle(m.fsys, watched.log)
		if s.State == aside.Gone {
			m.kept.Note(s.Path, "")
		}
		if s.State == aside.Kept && !wasKept {
			m.env.Logger().Warn("Keeping a segment that was set aside; read it with ottla dump-log, produce again what is needed, and remove it",
				"partition", tp, "file", s.Path, "reason", s.Reason)
		}
	}
	watched.segments = slices.DeleteFunc(watched.segments, func(s *aside.Segment) bool { return s.State == aside.Gone })
	if len(watched.segments) > 0 {
		return false
	}
	m.env.Logger().Info("No segment of the log is set aside any more", "partition", tp)
	return true
}

// describe names the first segment that stays, or else the first that waits.
func (a *asideLog) describe() string {
	s, why := a.segments[0], fmt.Sprintf("the log has committed only the offsets below %d", a.log.HighWatermark())
	if i := slices.IndexFunc(a.segments, func(s *aside.Segment) bool { return s.State == aside.Kept }); i >= 0 {
		s, why = a.segments[i], a.segments[i].Reason
	}
	return fmt.Sprintf("segments: %d, such as %s: %s", len(a.segments), s.Path, why)
}
