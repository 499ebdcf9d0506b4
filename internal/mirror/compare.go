package mirror

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/env/task"
	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
	"github.com/ottla-io/ottla/internal/mirror/cutover"
	"github.com/ottla-io/ottla/internal/mirror/source"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
)

const (
	minISRSetting = "min.insync.replicas"
	// planPatience is for how long a plan waits for coordinators, which may just be created or loading.
	planPatience = 5 * time.Second
	planRetry    = 200 * time.Millisecond
)

// reading reads both clusters for one comparison, which package cutover makes. This file reads what each
// attempt at a promotion needs, and compare_warnings.go the rest.
type reading struct {
	m     *mirror
	tk    *task.Task
	named []string // sorted; none means the whole mirror
	def   mirrorledger.Definition
	link  *link

	metadata *source.Metadata // nil if the source was not read
	problems map[string]error // of following the source, by topic
	topics   []*topic         // the mirror's, in any phase
	// highWatermarks and logEnds are the source's.
	highWatermarks, logEnds map[source.Partition]int64
	recreatedEnds           map[source.Partition]int64 // of the topics that have replaced copied ones
	failedBack              map[string]bool            // the promoted topics that the source copies from here
	clusters                cutover.Clusters
	// deferred has, by topic, the settings that a planned promotion sets; see isDeferred.
	deferred map[string]map[string]string
}

func (m *mirror) newReading(tk *task.Task, named []string, purpose cutover.Purpose, quietMs int64) *reading {
	r := &reading{
		m: m, tk: tk, named: slices.Sorted(slices.Values(named)), def: m.def, link: m.link, deferred: map[string]map[string]string{},
		clusters: cutover.Clusters{Mirror: m.name, Purpose: purpose, IsClosed: m.def.Closed, IsThrottled: m.def.Throttle > 0, QuietMs: quietMs, OffsetsAgeMs: -1},
	}
	r.topics = slices.DeleteFunc(sortedValues(m.topics), func(t *topic) bool { return !r.isNamed(t.name) })
	return r
}

// Plan compares the clusters of a mirror, and changes nothing. Any goroutine may call it.
func (s *Service) Plan(req mirrorapi.Cutover, done func(mirrorapi.Comparison, error)) {
	s.queue.Post("plan", func() {
		s.applyLatest()
		s.tasks.Go(func(tk *task.Task) { done(s.plan(tk, req)) })
	})
}

func (s *Service) plan(tk *task.Task, req mirrorapi.Cutover) (mirrorapi.Comparison, error) {
	m, err := s.usable(req.Mirror)
	if err != nil {
		return mirrorapi.Comparison{}, err
	}
	purpose := cutover.Planning
	if req.Force {
		purpose = cutover.FailingOver
	}
	r := m.newReading(tk, req.Topics, purpose, req.QuietMs)
	err = r.readAll()
	return mirrorapi.Comparison{Findings: cutover.Compare(&r.clusters), Groups: append([]mirrorapi.Group{}, r.clusters.Groups...)}, err
}

// readAll reads what a plan compares.
func (r *reading) readAll() error {
	if err := r.checkNames(); err != nil {
		return err
	}
	if err := r.readMetadata(); err != nil {
		return err
	}
	if _, err := r.survey(); err != nil {
		return err
	}
	if err := r.readTopics(); err != nil {
		return err
	}
	r.readGroups()
	r.readWarnings()
	return nil
}

func (r *reading) isNamed(topic string) bool {
	_, isListed := slices.BinarySearch(r.named, topic)
	return len(r.named) == 0 || isListed
}

// refusal is an error that another attempt would not end.
type refusal struct{ error }

func (r refusal) Unwrap() error { return r.error }

// checkNames fails for a named topic that the mirror neither has nor will create.
func (r *reading) checkNames() error {
	for _, name := range r.named {
		isComing := r.clusters.Purpose != cutover.FailingOver && !r.def.Closed && r.m.selectsTopic(name) &&
			(r.metadata == nil || isMirrorable(r.metadata.Topics[name]))
		if r.m.topics[name] == nil && !isComing {
			return refusal{invalid("mirror %s has no topic %q", r.m.name, name)}
		}
	}
	return nil
}

// readMetadata leaves the reason in r.clusters if the source cannot be read.
func (r *reading) readMetadata() error {
	c := &r.clusters
	c.UnreadRemedy = "restore the connection, or use ottla mirror failover --mirror " + r.m.name
	switch {
	case c.Purpose == cutover.FailingOver:
		c.Unread = "a failover does not need it"
	case r.def.Paused:
		c.Unread, c.UnreadRemedy = "the mirror is paused", "run ottla mirror resume --mirror "+r.m.name
	case r.link == nil:
		c.Unread = fmt.Sprintf("broker %d is not connected to it", r.m.s.Config.NodeID)
	default:
		metadata, err := r.link.metadata(r.tk, nil)
		r.metadata = metadata
		c.Unread = errorText(err)
		return r.checkNames()
	}
	return nil
}

// survey finds the changes that the topics need, and notes why any cannot follow the source.
func (r *reading) survey() (survey, error) {
	if r.metadata == nil {
		return survey{}, nil
	}
	fresh := slices.DeleteFunc(r.m.freshTopics(r.metadata), func(name string) bool { return !r.isNamed(name) })
	copying := slices.DeleteFunc(slices.Clone(r.topics), func(t *topic) bool { return t.Phase != mirrorledger.Copying })
	found, err := r.m.s.surveyTopics(r.tk, r.m.name, r.def, r.link, r.metadata, fresh, copying)
	r.problems = found.problems
	return found, err
}

// atSource returns the topics that the source still has.
func (r *reading) atSource() []*topic {
	return slices.DeleteFunc(slices.Clone(r.topics), func(t *topic) bool { return r.metadata == nil || t.checkIdentity(r.metadata) != nil })
}

// readEnds returns the source's high watermarks and log end offsets, with the reason why it lacks some.
func (r *reading) readEnds(topics []*topic) (highWatermarks, logEnds map[source.Partition]int64, _ error) {
	partitions := partitionsOf(topics, r.metadata)
	highWatermarks, err := r.link.offsets(r.tk, r.metadata, partitions, source.Latest)
	logEnds, endErr := r.link.logEnds(r.tk, r.metadata, partitions)
	return highWatermarks, logEnds, cmp.Or(err, endErr)
}

// readTopics reads the source first, so that a partition which has as much is complete.
func (r *reading) readTopics() (err error) {
	var endErr error
	var settings map[string]source.Settings
	if r.metadata != nil {
		r.highWatermarks, r.logEnds, endErr = r.readEnds(r.atSource())
		r.failedBack = r.m.s.failedBack(r.tk, r.link, r.metadata, r.atSource())
		recreated := slices.DeleteFunc(slices.Clone(r.topics), func(t *topic) bool { return !t.isRecreated(r.metadata) })
		// A partition without an end does not count as empty.
		r.recreatedEnds, _ = r.link.offsets(r.tk, r.metadata, partitionsOf(recreated, r.metadata), source.Latest)
		shrunk := slices.DeleteFunc(r.atSource(), func(t *topic) bool { return len(r.metadata.Topics[t.name].ShrunkISRs) == 0 })
		if settings, err = r.link.settings(r.tk, r.metadata, namesOf(shrunk), []string{minISRSetting}); err != nil {
			return err
		}
	}
	status := r.m.s.gather(r.tk, r.m.name, r.named)
	for _, t := range r.topics {
		r.clusters.Topics = append(r.clusters.Topics, r.describeTopic(t, status, settings[t.name], endErr))
	}
	r.clusters.Topics = append(r.clusters.Topics, r.uncopiedTopics()...)
	if r.def.Groups != "" {
		r.clusters.OffsetsAgeMs = status.offsetsAgeMs
	}
	if r.clusters.Purpose != cutover.Promoting { // the partitions of a broker that has not responded count as offline
		return nil
	}
	return status.err
}

func (r *reading) describeTopic(t *topic, status clusterStatus, settings source.Settings, endErr error) cutover.Topic {
	d := cutover.Topic{
		Name: t.name, State: cutover.Copying, Problem: errorText(r.problems[t.name]), Destination: status.of(t), Retention: r.m.s.pendingRetention(t),
	}
	if t.Phase == mirrorledger.Promoted && t.Forced {
		d.State = cutover.FailedOver
	} else if t.Phase == mirrorledger.Promoted {
		d.State = cutover.Promoted
	}
	if r.metadata == nil {
		return d
	}
	at := r.metadata.Topics[t.name]
	if err := t.checkIdentity(r.metadata); err != nil {
		d.Lost, d.IsRecreated = err.Error(), t.isRecreated(r.metadata) && r.m.selectsTopic(t.name)
		d.IsUnread = !errors.As(err, new(lastingError))
		d.IsEmptyAtSource = d.IsRecreated && !slices.ContainsFunc(partitionsOf([]*topic{t}, r.metadata), func(p source.Partition) bool {
			return offsetOf(r.recreatedEnds, p) != 0
		})
		return d
	}
	d.MinISR = at.MostReplicas() // the worst case, if the source does not say
	if minISR, err := strconv.Atoi(settings.Values[minISRSetting]); err == nil {
		d.MinISR = minISR
	}
	for i := range int32(min(len(at.Leaders), len(t.local.Partitions))) {
		have, want := len(t.local.Partitions[i].Replicas), r.m.s.wantedReplicas(at.ReplicasOf(i))
		if i == 0 || want-have > d.WantedReplicas-d.Replicas {
			d.Replicas = have
			d.WantedReplicas = want
		}
	}
	for i := range int32(len(at.Leaders)) {
		name := source.Partition{Topic: t.name, Index: i}
		p := cutover.SourcePartition{Start: -1, HighWatermark: offsetOf(r.highWatermarks, name), End: offsetOf(r.logEnds, name), ShrunkISR: at.ShrunkISRs[i]}
		p.Replicas = at.ReplicasOf(i)
		if p.End == source.Hidden {
			p.End = -1
		} else if p.End < 0 {
			p.HighWatermark = -1 // without the log end offset, a frozen one would pass for the end
		}
		if p.HighWatermark < 0 {
			p.Unread = errorText(endErr)
		}
		d.Source = append(d.Source, p)
	}
	if t.knowsItsEnd() && !r.failedBack[t.name] {
		d.LeftBehind = max(t.offsetsLeftBehind(len(at.Leaders), r.highWatermarks), t.offsetsLeftBehind(len(at.Leaders), r.logEnds))
	}
	return d
}

func offsetOf(offsets map[source.Partition]int64, p source.Partition) int64 {
	if offset, isKnown := offsets[p]; isKnown {
		return offset
	}
	return -1
}

// uncopiedTopics returns the topics that the patterns select, and that the mirror lacks. Without the source, only
// those are known that it has had.
func (r *reading) uncopiedTopics() (topics []cutover.Topic) {
	s := r.m.s
	var names []string
	if r.metadata != nil {
		names = slices.DeleteFunc(slices.Collect(maps.Keys(r.metadata.Topics)), func(name string) bool { return !isMirrorable(r.metadata.Topics[name]) })
	} else {
		for key := range s.entries {
			if name, isTopic := mirrorledger.TopicOf(key); isTopic && r.m.entryOf(name) != nil {
				names = append(names, name)
			}
		}
	}
	slices.Sort(names)
	for _, name := range names {
		_, isCopied := slices.BinarySearchFunc(r.topics, name, func(t *topic, name string) int { return strings.Compare(t.name, name) })
		if isCopied || !r.isNamed(name) || !r.m.selectsTopic(name) {
			continue
		}
		d, entry := cutover.Topic{Name: name, Problem: errorText(r.problems[name])}, r.m.entryOf(name)
		switch {
		case r.m.topics[name] != nil: // it has been created since the reading began
		case entry != nil && entry.Phase == mirrorledger.Promoted && r.def.Closed:
			d.State = cutover.Deleted
		case s.img.Topics.ByName(name) != nil:
			d.State = cutover.Unrelated
		}
		topics = append(topics, d)
	}
	return topics
}

// entryOf returns the mirror's entry for a topic, which may have been deleted, or nil.
func (m *mirror) entryOf(name string) *mirrorledger.Topic {
	if entry, err := mirrorledger.ParseTopic(m.s.entries[mirrorledger.TopicKey(name)]); err == nil && entry.Mirror == m.name {
		return &entry
	}
	return nil
}

// readGroups has every coordinator report its groups. For a promotion, it copies their offsets first. It retries
// only for a plan, since a promotion makes another attempt.
func (r *reading) readGroups() {
	if r.metadata == nil || r.def.Groups == "" || len(r.topics) == 0 {
		return
	}
	s := r.m.s
	q := mirrorapi.Query{Mirror: r.m.name, Topics: namesOf(r.topics), Offset: s.img.Provenance.Offset, Round: mirrorapi.ReportOnly}
	if r.clusters.Purpose == cutover.Promoting {
		q.Round = mirrorapi.CopyAndReport
	}
	deadline := s.Env.Monotonic() + planPatience
	result, err := s.askCoordinators(r.tk, q, copyGroupsTimeout)
	for err != nil && r.clusters.Purpose == cutover.Planning && s.Env.Monotonic() < deadline {
		r.tk.Pause(planRetry, "compare groups")
		result, err = s.askCoordinators(r.tk, q, copyGroupsTimeout)
	}
	// No broker would list the groups of such a partition.
	if t := r.metadata.Topics[offsetsTopic]; t != nil && slices.ContainsFunc(t.Leaders, func(l source.Leader) bool { return l.Addr == "" }) {
		err = cmp.Or(err, fmt.Errorf("a partition of the source's %s has no leader", offsetsTopic))
	}
	r.clusters.Groups = result.Groups
	r.clusters.GroupsUnread = errorText(err)
}
