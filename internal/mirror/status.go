package mirror

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/env/task"
	"github.com/ottla-io/ottla/internal/logging/plural"
	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
)

// state returns the partition's state, and its cause if it is a failure.
func (p *partition) state() (state, cause string) {
	switch {
	case p.topic.Phase == mirrorledger.Promoted && (p.isSettled() || p.failure.cause == ""):
		return mirrorapi.Promoted, ""
	case p.topic.Phase == mirrorledger.Promoted:
		return mirrorapi.Retrying, p.failure.cause
	case p.topic.Phase == mirrorledger.Sealed && p.failure.isLasting:
		return mirrorapi.Promoting, cmp.Or(p.stoppedBy(), p.failure.cause)
	case p.topic.Phase == mirrorledger.Sealed:
		return mirrorapi.Promoting, p.stoppedBy()
	case p.stoppedBy() != "":
		return mirrorapi.Stopped, p.stoppedBy()
	case p.m.def.Paused:
		return mirrorapi.Paused, ""
	case p.failure.cause != "" && p.failure.isLasting && p.m.s.Env.Monotonic()-p.failure.since >= grace:
		return mirrorapi.Stopped, p.failure.cause
	case p.failure.cause != "":
		return mirrorapi.Retrying, p.failure.cause
	case p.audit != nil:
		return mirrorapi.Starting, "it was behind for longer than delete.retention.ms, and is reading the source's log for missed deletions"
	case !p.isVerified, p.restartedAt > 0 && !p.replica.ISRHasReached(p.restartedAt):
		return mirrorapi.Starting, p.limitation()
	case p.replica.IsUnderMinISR():
		return mirrorapi.Copying, "the destination has fewer in-sync replicas than min.insync.replicas, so it commits no record"
	}
	return mirrorapi.Copying, p.limitation()
}

// lag returns the offsets that are not committed here, or -1, and how long ago the partition was last complete.
func (p *partition) lag(state string, nowMs int64) (offsets, ms int64) {
	offsets, ms = -1, max(nowMs-p.caughtUpMs(), 0)
	// Without contact to the source, a lag is a lower bound, and none at all says nothing.
	if behind := p.sourceEnd - p.replica.HighWatermark(); p.sourceEnd >= 0 && (behind > 0 || p.isVerified) {
		offsets = max(behind, 0)
	}
	if state == mirrorapi.Copying && offsets == 0 && ms <= 3*maxWait.Milliseconds() {
		ms = 0 // an idle fetch takes that long
	}
	return offsets, ms
}

// Lag sums up the partitions of a mirror that this broker leads and that are not promoted.
type Lag struct {
	Mirror  string
	Offsets int64
	Longest time.Duration
	// OffsetsAge is how long ago this broker began its last complete copy of the offsets of its groups.
	OffsetsAge time.Duration
}

// Lags returns the lag of each mirror as of the last second. Any goroutine may call it.
func (s *Service) Lags() []Lag { return *cmp.Or(s.lags.Load(), new([]Lag)) }

func (m *mirror) offsetsAge() time.Duration { return m.s.Env.Monotonic() - m.groups.copiedAt }

func (s *Service) updateLags() {
	var lags []Lag
	now := s.nowMs()
	for _, m := range sortedValues(s.mirrors) {
		lag := Lag{Mirror: m.name, OffsetsAge: m.offsetsAge()}
		for _, p := range m.partitions {
			if p.topic.Phase != mirrorledger.Promoted {
				state, _ := p.state()
				offsets, ms := p.lag(state, now)
				lag.Offsets, lag.Longest = lag.Offsets+max(offsets, 0), max(lag.Longest, duration.Millis(ms))
			}
		}
		lags = append(lags, lag)
	}
	s.lags.Store(&lags)
}

func (p *partition) status() (status mirrorapi.Partition, isOnline bool) {
	log := p.replica.Log()
	if log == nil {
		return status, false
	}
	s := p.m.s
	status = mirrorapi.Partition{
		Topic: p.name.Topic, Partition: p.name.Index, Leader: s.Config.NodeID, LeaderEpoch: p.leaderEpoch,
		Start: log.StartOffset(), HighWatermark: log.HighWatermark(), End: log.EndOffset(), SourceEnd: p.sourceEnd, Lag: -1, LagMs: -1,
		IdleMs: (s.Env.Monotonic() - p.lastCopy).Milliseconds(), LastProducer: p.lastProducer, SourceEpoch: p.verifiedEpoch, Origin: p.origin(),
		Skipped: p.skipped,
	}
	status.State, status.Cause = p.state()
	status.IsAborting = p.topic.Forced && status.HighWatermark < p.settledAt
	if p.topic.Phase != mirrorledger.Promoted {
		status.Lag, status.LagMs = p.lag(status.State, s.nowMs())
	}
	for _, producer := range p.openTransactions(log) {
		status.Open = append(status.Open, mirrorapi.Transaction{ProducerID: sourceProducerID(producer.ID), FirstOffset: producer.TxnStart})
	}
	return status, true
}

// status returns this broker's part of a mirror. topics is sorted.
func (m *mirror) status(topics []string) mirrorapi.Status {
	status := mirrorapi.Status{Committing: m.groups.committing > 0, OffsetsAgeMs: m.offsetsAge().Milliseconds()}
	for _, p := range m.partitions {
		if _, isListed := slices.BinarySearch(topics, p.name.Topic); len(topics) == 0 || isListed {
			status.Committing = status.Committing || p.job == appending
			if s, isOnline := p.status(); isOnline {
				status.Partitions = append(status.Partitions, s)
				status.Committing = status.Committing || s.Start > 0 && !p.replica.ISRHasReached(s.Start)
			}
		}
	}
	for _, p := range sortedValues(m.problems) {
		status.Problems = append(status.Problems, p.text)
	}
	for _, name := range slices.Sorted(maps.Keys(m.written)) {
		status.Problems = append(status.Problems, "topic "+name+": "+writtenText(m.written[name]))
	}
	if m.s.isLead() {
		if unlimited := m.unlimitedTopics(); len(unlimited) > 0 {
			status.Problems = append(status.Problems, fmt.Sprintf("topics that keep an unlimited retention since their promotion or failover: %d; "+
				"run ottla mirror apply-retention --mirror %s", len(unlimited), m.name))
		}
	}
	if age := m.offsetsAge(); age >= grace && m.isRunning() && m.problems["groups"] == nil {
		status.Problems = append(status.Problems, fmt.Sprintf("the group offsets of broker %d are %v old; narrow --groups, or raise the request quota at the source",
			m.s.Config.NodeID, age.Round(time.Second)))
	}
	for _, group := range m.groups.inUse {
		status.Problems = append(status.Problems, fmt.Sprintf("group %q has members here, so its offsets are not copied", group))
	}
	return status
}

func writtenText(n int64) string {
	return fmt.Sprintf("the source has %s that the promoted topic lacks", plural.Count(n, "offset"))
}

// statesByUrgency orders the states for a summary.
var statesByUrgency = []string{mirrorapi.Stopped, mirrorapi.Retrying, mirrorapi.Offline, mirrorapi.Promoting, mirrorapi.Paused, mirrorapi.Starting, mirrorapi.Copying, mirrorapi.Promoted}

func moreUrgent(a, b string) string {
	if a == "" || slices.Index(statesByUrgency, b) < slices.Index(statesByUrgency, a) {
		return b
	}
	return a
}

func (s *Service) describe(tk *task.Task, req mirrorapi.Name) ([]mirrorapi.Mirror, error) {
	mirrors := sortedValues(s.mirrors)
	if req.Mirror != "" {
		mirrors = []*mirror{s.mirrors[req.Mirror]}
		if mirrors[0] == nil {
			return nil, errUnknownMirror(req.Mirror)
		}
	}
	all := make([]mirrorapi.Mirror, len(mirrors))
	return all, task.Parallel(tk, len(mirrors), len(mirrors), func(tk *task.Task, i int) error {
		all[i] = mirrors[i].describe(s.gather(tk, mirrors[i].name, nil))
		return nil
	})
}

func (m *mirror) describe(status clusterStatus) mirrorapi.Mirror {
	d := mirrorapi.Mirror{
		Name: m.name, Source: m.def.Source, ClusterID: m.def.ClusterID, TopicPattern: m.def.Topics, GroupPattern: m.def.Groups,
		Throttle: m.def.Throttle, Connections: m.def.Connections, Problems: append([]string{}, status.problems...), Topics: []mirrorapi.Topic{},
		Upstream: m.def.Upstream, ExcludePattern: m.def.Exclude, SkipsHidden: m.def.SkipsHidden, AcceptsDamage: m.def.AcceptsDamage,
		IsSecured:  !strings.EqualFold(cmp.Or(config.Trim(m.def.Client["security.protocol"]), config.Plaintext), config.Plaintext),
		CopiesACLs: m.def.ACLs, CopiedACLs: m.copiedACLs(), LocalRetentionMs: m.def.LocalRetentionMs,
	}
	if status.err != nil {
		d.Problems = append(d.Problems, status.err.Error())
	}
	for _, t := range sortedValues(m.topics) {
		described := mirrorapi.Topic{
			Name: t.name, Partitions: status.of(t), SourceID: t.SourceID.String(), IsPromoted: t.Phase == mirrorledger.Promoted, PromotedMs: t.PromotedMs,
		}
		for _, p := range described.Partitions {
			described.State = moreUrgent(described.State, p.State)
		}
		d.State, d.Topics = moreUrgent(d.State, described.State), append(d.Topics, described)
	}
	switch {
	case m.unreadable != nil:
		d.State = mirrorapi.Stopped
	case m.def.Paused:
		d.State = moreUrgent(d.State, mirrorapi.Paused)
	case m.def.Closed:
		d.State = moreUrgent(d.State, mirrorapi.Promoted)
	case d.State == "":
		d.State = mirrorapi.Starting
	}
	return d
}

type conditionKey struct {
	kind    condition.Kind
	subject condition.Subject
}

// updateConditions raises the conditions that hold now, logs the new ones, and clears the others.
func (s *Service) updateConditions() {
	now, raised := s.Env.Monotonic(), map[conditionKey]bool{}
	raise := func(kind condition.Kind, subject condition.Subject, m *mirror, detail string) (isNew bool) {
		key := conditionKey{kind, subject}
		if raised[key] {
			return false
		}
		raised[key] = true
		s.Conditions.Raise(kind, subject, "mirror "+m.name+": "+detail)
		return !s.raised[key]
	}
	for _, m := range sortedValues(s.mirrors) {
		var failures, stopped []string
		var stopCause string
		for _, p := range sortedValues(m.problems) {
			if now-p.since >= grace {
				failures = append(failures, p.text)
			}
		}
		for _, p := range m.partitions {
			switch state, cause := p.state(); {
			case state == mirrorapi.Stopped && raise(condition.MirrorStopped, condition.Subject{Topic: p.name.Topic, Partition: p.name.Index}, m, cause):
				stopped, stopCause = append(stopped, p.name.String()), cmp.Or(stopCause, cause)
			case state == mirrorapi.Retrying && now-p.failure.since >= grace && len(failures) == 0:
				failures = append(failures, p.name.String()+": "+cause)
			}
		}
		if len(stopped) > 0 {
			m.logger.Error("Stopped mirroring partitions, which keep their records; run ottla mirror describe",
				"count", len(stopped), "first", stopped[0], "cause", stopCause)
		}
		if detail := strings.Join(failures, "; "); detail != "" && raise(condition.MirrorFailing, condition.Subject{}, m, detail) {
			m.logger.Warn("Mirror is falling behind its source; run ottla mirror describe", "cause", detail)
		}
		if len(m.written) > 0 {
			name := slices.Min(slices.Collect(maps.Keys(m.written)))
			if detail := "topic " + name + ": " + writtenText(m.written[name]); raise(condition.MirrorSourceWritten, condition.Subject{}, m, detail) {
				m.logger.Warn("The source has records that a promoted topic lacks; stop the producers that still write there",
					"topic", name, "offsets", m.written[name], "topics", len(m.written))
			}
		}
	}
	for key := range s.raised {
		if !raised[key] {
			s.Conditions.Clear(key.kind, key.subject)
		}
	}
	s.raised = raised
}
