package mirror

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/env/task"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
	"github.com/ottla-io/ottla/internal/mirror/cutover"
	"github.com/ottla-io/ottla/internal/mirror/source"
)

// survey is a comparison of a source's topics with this cluster's.
type survey struct {
	changes []mirrorledger.TopicChange
	// problems has the topics that cannot be followed. The other changes can still be made.
	problems map[string]error
}

// writesAtOnce bounds the changes that are on their way to the controller.
const writesAtOnce = 16

// isMirrorable reports whether the source has a topic, and whether a pattern may select it.
func isMirrorable(at *source.Topic) bool { return at != nil && !at.IsInternal }

// newTopics returns the names of the source's topics that a mirror has to create, sorted.
func (s *Service) newTopics(mirror string, selects func(name string) bool, metadata *source.Metadata) (names []string) {
	for name, t := range metadata.Topics {
		if m := s.mirrors[mirror]; !isMirrorable(t) || (m != nil && m.topics[name] != nil) || !selects(name) {
			continue
		}
		// A topic that an operator has deleted here is copied again, also if it was promoted for a rehearsal.
		entry, err := mirrorledger.ParseTopic(s.entries[mirrorledger.TopicKey(name)])
		local := s.img.Topics.ByName(name)
		if err != nil || entry.Mirror != mirror || local == nil || local.ID != entry.ID {
			names = append(names, name)
		}
	}
	slices.Sort(names)
	return names
}

// surveyTopics finds the changes that create the fresh topics, and that bring the existing ones in line with the source.
func (s *Service) surveyTopics(
	tk *task.Task, mirror string, def mirrorledger.Definition, l *link, metadata *source.Metadata, fresh []string, existing []*topic,
) (survey, error) {
	result := survey{changes: onlyCopies(existing, metadata), problems: map[string]error{}}
	existing = slices.DeleteFunc(slices.Clone(existing), func(t *topic) bool { return t.checkIdentity(metadata) != nil })
	keys := slices.Concat(mirrorledger.FollowedSettings, mirrorledger.RetentionSettings, mirrorledger.OverrideSettings)
	all, err := l.settings(tk, metadata, append(slices.Clone(fresh), namesOf(existing)...), keys)
	if err != nil {
		return result, err
	}
	add := func(name string, change *mirrorledger.TopicChange, err error) {
		if err != nil {
			result.problems[name] = err
		} else if change != nil {
			result.changes = append(result.changes, *change)
		}
	}
	for _, name := range fresh {
		change, err := s.creation(mirror, def, name, metadata.Topics[name], all[name])
		add(name, change, err)
	}
	for _, t := range existing {
		change, err := s.update(def, t, metadata.Topics[t.name], all[t.name])
		add(t.name, change, err)
	}
	return result, nil
}

// onlyCopies returns the changes that mark the topics which the source no longer has. A failover must still know
// that once the source is unreachable.
func onlyCopies(topics []*topic, metadata *source.Metadata) (changes []mirrorledger.TopicChange) {
	for _, t := range topics {
		if entry := t.Topic; !t.IsOnlyCopy && errors.As(t.checkIdentity(metadata), new(lastingError)) {
			entry.IsOnlyCopy = true
			changes = append(changes, mirrorledger.TopicChange{Name: t.name, Before: t.text, After: &entry})
		}
	}
	return changes
}

func (s *Service) creation(mirror string, def mirrorledger.Definition, name string, at *source.Topic, effective source.Settings) (*mirrorledger.TopicChange, error) {
	if local := s.img.Topics.ByName(name); local != nil {
		if other, isCopy := mirrorledger.ReadOnly(s.entries[mirrorledger.TopicKey(name)], local.ID); isCopy && other != mirror {
			return nil, fmt.Errorf("topic %s exists here and belongs to mirror %s; leave it out with --exclude", name, other)
		}
	}
	switch {
	case s.img.Topics.ByName(name) != nil:
		return nil, fmt.Errorf("topic %s exists here and does not belong to this mirror; leave it out with --exclude, or delete it if nobody needs its records here "+
			"(if the source mirrors it from here, this would be a loop; if it has promoted it, run ottla mirror create with --failback)", name)
	case at.Err != nil || len(at.Leaders) == 0:
		return nil, fmt.Errorf("the source lists topic %s without partitions; try again", name)
	}
	settings, retention, err := splitSettings(name, effective)
	if err != nil {
		return nil, err
	}
	overrides := overridesOf(effective)
	maps.Copy(settings, overrides)
	addTiering(def, settings, nil)
	_, hasOwnDefault := s.Config.Given(defaultReplicasSetting)
	return &mirrorledger.TopicChange{
		Name: name, Before: s.entries[mirrorledger.TopicKey(name)], Settings: settings,
		Partitions: int32(len(at.Leaders)), ReplicationFactor: s.replicasFor(at), RaisesToDefault: !hasOwnDefault,
		After: &mirrorledger.Topic{
			Mirror: mirror, SourceID: at.ID, CreatedMs: s.nowMs(), Phase: mirrorledger.Copying, Retention: retention, FirstEpoch: firstEpoch(highestEpoch(at)),
			Overrides: overrides,
		},
	}, nil
}

const defaultReplicasSetting = "default.replication.factor"

// wantedReplicas returns how many replicas the copy of a partition gets if the cluster has enough brokers. As
// for a topic that is created on first use, the controller's default counts if this broker has none.
func (s *Service) wantedReplicas(atSource int) int {
	if _, hasOwnDefault := s.Config.Given(defaultReplicasSetting); !hasOwnDefault {
		return max(atSource, s.controllerReplicas, 1)
	}
	return max(atSource, s.Config.Int(defaultReplicasSetting))
}

// replicasFor returns the replication factor that a new topic gets.
func (s *Service) replicasFor(at *source.Topic) int16 {
	brokers := len(slices.Collect(s.img.Cluster.Brokers()))
	return int16(min(s.wantedReplicas(at.MostReplicas()), brokers, math.MaxInt16))
}

// update returns the change that an existing topic needs, or nil.
func (s *Service) update(def mirrorledger.Definition, t *topic, at *source.Topic, effective source.Settings) (*mirrorledger.TopicChange, error) {
	settings, retention, err := splitSettings(t.name, effective)
	if err != nil {
		return nil, err
	}
	current := s.img.Configs.Get(image.ResourceTopic, t.name)
	addTiering(def, settings, current)
	maps.DeleteFunc(settings, func(key, value string) bool {
		own, isSet := current[key]
		return isSet && own == value
	})
	entry := t.Topic
	entry.Retention, entry.IsOnlyCopy, entry.Overrides = retention, false, overridesOf(effective)
	set, unset := cutover.Overrides(entry.Overrides, t.Overrides, current)
	maps.Copy(settings, set)
	change := &mirrorledger.TopicChange{Name: t.name, Before: t.text, After: &entry, Settings: settings, Unset: unset}
	if len(at.Leaders) > len(t.local.Partitions) {
		change.Partitions = int32(len(at.Leaders))
	}
	if len(settings)+len(unset) == 0 && change.Partitions == 0 && maps.Equal(retention, t.Retention) && !t.IsOnlyCopy {
		return nil, nil
	}
	return change, nil
}

// topicsIn returns the mirror's topics in a phase, sorted.
func (m *mirror) topicsIn(phase mirrorledger.Phase) []*topic {
	var topics []*topic
	for _, t := range m.topics {
		if t.Phase == phase {
			topics = append(topics, t)
		}
	}
	slices.SortFunc(topics, func(a, b *topic) int { return strings.Compare(a.name, b.name) })
	return topics
}

// freshTopics returns the topics that the mirror has yet to create.
func (m *mirror) freshTopics(metadata *source.Metadata) []string {
	if m.def.Closed || m.unreadable != nil {
		return nil
	}
	return m.s.newTopics(m.name, m.selectsTopic, metadata)
}

// follow takes over the source's ACLs, new topics, partitions and settings, and looks for writes to promoted
// topics. A new topic gets its DENYs before it exists, and its ALLOWs afterwards.
func (m *mirror) follow(tk *task.Task, metadata *source.Metadata) {
	def, l := m.def, m.link
	isDenied, err := m.copyACLs(tk, l, metadata)
	if def.ACLs {
		m.setProblem("acls", err)
	}
	var fresh []string
	if isDenied {
		fresh = m.freshTopics(metadata)
	}
	found, err := m.s.surveyTopics(tk, m.name, def, l, metadata, fresh, m.topicsIn(mirrorledger.Copying))
	m.applySurvey(tk, def, found)
	m.setProblem("topics", firstOf(slices.Concat([]error{err}, sortedValues(found.problems), m.recreatedTopics(metadata))))
	if len(fresh) > 0 && len(found.changes) > 0 {
		_, _ = m.copyACLs(tk, l, metadata) // the next round reports a failure
	}
	if m.s.Env.Monotonic() >= m.groups.settingsDue {
		m.copyGroupSettings(tk, l, metadata)
	}
	m.watchPromoted(tk, l, metadata)
}

// recreatedTopics names the source's topics that the mirror cannot copy, because it has promoted an earlier one of that name.
func (m *mirror) recreatedTopics(metadata *source.Metadata) (problems []error) {
	for _, t := range m.topicsIn(mirrorledger.Promoted) {
		if !m.def.Closed && t.isRecreated(metadata) && m.selectsTopic(t.name) {
			problems = append(problems, fmt.Errorf("the source has re-created topic %s, which is not copied; "+
				"leave it out with --exclude, or, if the promotion was a rehearsal, delete the promoted topic", t.name))
		}
	}
	return problems
}

// applySurvey makes the changes in batches. If the controller refuses a batch, each of its changes is made by itself,
// so that a refused change holds up no other. Those are added to the survey's problems.
func (m *mirror) applySurvey(tk *task.Task, def mirrorledger.Definition, found survey) {
	var single []mirrorledger.TopicChange
	for _, batch := range batchesOf(found.changes) {
		if len(batch) == 1 || m.writeFollowed(tk, def, batch) != nil {
			single = append(single, batch...)
		}
	}
	_ = task.Parallel(tk, len(single), writesAtOnce, func(tk *task.Task, i int) error {
		if err := m.writeFollowed(tk, def, single[i:i+1]); err != nil {
			found.problems[single[i].Name] = fmt.Errorf("cannot follow topic %s: %w", single[i].Name, err)
		}
		return nil
	})
}

// recordsPerWrite keeps a batch of changes well below the controller's default limit for one metadata batch.
const recordsPerWrite = 5000

// batchesOf splits changes by the records that they may take.
func batchesOf(changes []mirrorledger.TopicChange) (batches [][]mirrorledger.TopicChange) {
	records := 0
	for _, change := range changes {
		const entryAndTopic = 2
		own := entryAndTopic + int(change.Partitions) + len(change.Settings) + len(change.Unset)
		if len(batches) == 0 || records+own > recordsPerWrite {
			batches = append(batches, nil)
			records = 0
		}
		records += own
		batches[len(batches)-1] = append(batches[len(batches)-1], change)
	}
	return batches
}

// writeFollowed writes changes that follow the source, all or none, and logs them.
func (m *mirror) writeFollowed(tk *task.Task, def mirrorledger.Definition, changes []mirrorledger.TopicChange) error {
	if err := m.write(tk, def, changes); err != nil {
		return err
	}
	for _, change := range changes {
		if change.ReplicationFactor != 0 {
			m.logger.Info("Created mirror topic", "topic", change.Name, "partitions", change.Partitions, "replicationFactor", change.ReplicationFactor)
		} else {
			m.logger.Info("Mirror topic follows a change at the source", "topic", change.Name)
		}
	}
	return nil
}

// firstOf returns the first error, with the number of the others.
func firstOf(errs []error) error {
	switch errs = slices.DeleteFunc(slices.Clone(errs), func(err error) bool { return err == nil }); len(errs) {
	case 0:
		return nil
	case 1:
		return errs[0]
	}
	return fmt.Errorf("%w (and %d more problems)", errs[0], len(errs)-1)
}

func partitionsOf(topics []*topic, metadata *source.Metadata) (all []source.Partition) {
	for _, t := range topics {
		for i := range metadata.Topics[t.name].Leaders {
			all = append(all, source.Partition{Topic: t.name, Index: int32(i)})
		}
	}
	return all
}

// watchPromoted finds the promoted topics of which the source has more records than were copied.
func (m *mirror) watchPromoted(tk *task.Task, l *link, metadata *source.Metadata) {
	watched := slices.DeleteFunc(m.topicsIn(mirrorledger.Promoted), func(t *topic) bool { return !t.knowsItsEnd() || t.checkIdentity(metadata) != nil })
	failedBack := m.s.failedBack(tk, l, metadata, watched)
	watched = slices.DeleteFunc(watched, func(t *topic) bool { return failedBack[t.name] })
	ends, err := l.offsets(tk, metadata, partitionsOf(watched, metadata), source.Latest)
	written := map[string]int64{}
	for _, t := range watched {
		if n := t.offsetsLeftBehind(len(metadata.Topics[t.name].Leaders), ends); n > 0 {
			written[t.name] = n
		} else if err != nil && m.written[t.name] > 0 {
			written[t.name] = m.written[t.name]
		}
	}
	m.written = written
}

// knowsItsEnd reports whether a topic is promoted, and its entry says how much of it was copied.
func (t *topic) knowsItsEnd() bool {
	return t.Phase == mirrorledger.Promoted && (t.End >= 0 || len(t.Ends) > 0)
}

// offsetsLeftBehind returns how many more offsets the source has than were copied. It leaves out a partition
// that had no leader at the failover.
func (t *topic) offsetsLeftBehind(partitions int, ends map[source.Partition]int64) int64 {
	n := -max(t.End, 0)
	for i := range partitions {
		end := ends[source.Partition{Topic: t.name, Index: int32(i)}]
		switch {
		case t.End >= 0 || i >= len(t.Ends):
			n += end
		case t.Ends[i].Offset >= 0:
			n += max(end-t.Ends[i].Offset, 0)
		}
	}
	return n
}
