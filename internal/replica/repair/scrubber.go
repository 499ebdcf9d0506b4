package repair

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/scrub"
)

const (
	// firstPassDelay lets a broker that has just started join its ISRs first.
	firstPassDelay = 2 * time.Second
	// The pause after a pass is pauseFactor times as long as the pass, within these bounds.
	pauseFactor        = 9
	minPause, maxPause = 10 * time.Minute, 7 * 24 * time.Hour
	// minStepBytes is what a step counts for at least, so that many small segments are paced too.
	minStepBytes = 32 << 10
	// An active segment above maxBusyBytes is left to a later pass if it was appended to within busyMs.
	// An uncached read makes the file system write that range back, and appends to the file wait for it.
	maxBusyBytes = 16 << 20
	busyMs       = 10_000
)

// scrubber reads all logs of the broker, one pass after another, at a limited rate.
type scrubber struct {
	m              *Manager
	bytesPerSecond int64

	startedAt  time.Duration
	partitions []*replica.Partition // the rest of the pass; the first is being read
	offset     int64                // at which to continue in that partition
	end        int64                // its log end offset when the pass reached it, or -1
	open       scrub.OpenTransactions
	survey     *scrub.Survey // of the current segment, or nil
	bytes      int64
}

// StartScrub begins the first pass soon, unless ottla.log.scrub.enable is false. Call it once, when the
// broker's replicas are open.
func (m *Manager) StartScrub() {
	if m.Config.Bool("ottla.log.scrub.enable") {
		s := &scrubber{m: m, bytesPerSecond: m.Config.Long("ottla.log.scrub.bytes.per.second")}
		m.after(firstPassDelay, "scrub", s.beginPass)
	}
}

// beginPass orders the partitions. Internal topics come first, because the coordinators depend on them.
// The others start at a random one, so that frequent restarts do not leave the last ones unchecked.
func (s *scrubber) beginPass() {
	all := s.m.Replicas.All()
	if len(all) > 0 {
		first := s.m.Env.Rand().IntN(len(all))
		all = slices.Concat(all[first:], all[:first])
	}
	isInternal := func(p *replica.Partition) bool { return strings.HasPrefix(p.Topic, "__") }
	s.partitions = slices.DeleteFunc(slices.Clone(all), func(p *replica.Partition) bool { return !isInternal(p) })
	s.partitions = append(s.partitions, slices.DeleteFunc(all, isInternal)...)
	s.startedAt, s.offset, s.end, s.bytes = s.m.Env.Monotonic(), 0, -1, 0
	s.step()
}

// step checks the next chunk, and schedules the next step or the next pass.
func (s *scrubber) step() {
	if s.survey == nil && !s.beginSegment() {
		elapsed := s.m.Env.Monotonic() - s.startedAt
		s.m.Env.Logger().Debug("Scrubbed all logs", "bytes", s.bytes, "elapsed", elapsed.Round(time.Millisecond))
		s.partitions = nil
		s.m.after(min(max(pauseFactor*elapsed, minPause), maxPause), "scrub", s.beginPass)
		return
	}
	bytes, done, err := s.survey.Step()
	if done && !s.survey.IsClean() {
		s.m.addReport(s.survey.Report)
	}
	if err != nil && !errors.Is(err, scrub.ErrChanged) {
		s.m.Env.Logger().Warn("Cannot scrub a segment; check the disk", "partition", s.survey.Log.TopicPartition(), "error", err)
	}
	if err != nil {
		s.open = scrub.OpenTransactions{}
	}
	if done || err != nil {
		s.offset, s.survey = s.survey.View.Next, nil
	}
	s.bytes += bytes
	s.m.after(time.Duration(max(bytes, minStepBytes)*int64(time.Second)/s.bytesPerSecond), "scrub", s.step)
}

// beginSegment starts the survey of the next segment, and returns false at the end of the pass.
func (s *scrubber) beginSegment() bool {
	for ; len(s.partitions) > 0; s.partitions, s.offset, s.end = s.partitions[1:], 0, -1 {
		if log := s.partitions[0].Log(); log != nil {
			if s.end < 0 {
				s.end, s.open = log.EndOffset(), scrub.OpenTransactions{}
			}
			if view, ok := log.SegmentAt(s.offset); ok && s.offset < s.end && !s.isBusy(log, view) {
				s.survey = scrub.NewSurvey(log, view, true /* uncached */, &s.open)
				return true
			}
		}
	}
	return false
}

func (s *scrubber) isBusy(log replica.Log, view storage.SegmentView) bool {
	return view.Active && view.Size > maxBusyBytes && s.m.Env.Now().UnixMilli()-log.LastAppendMs() < busyMs
}
