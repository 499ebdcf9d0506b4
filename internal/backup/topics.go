package backup

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/env/task"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
	"github.com/ottla-io/ottla/internal/mirror/source"
	"github.com/ottla-io/ottla/internal/uuid"
)

const (
	topicsPerRequest = 500
	// maxDeleted bounds the deleted topics that a checkpoint lists. Older ones can still be restored.
	maxDeleted = 10_000
)

// keptDefaults are the settings that a restore must not leave to another cluster's defaults.
var keptDefaults = slices.Concat(mirrorledger.FollowedSettings, mirrorledger.RetentionSettings)

// topicID returns a topic's id. A cluster before Kafka 2.8 has none, so the name stands in.
func topicID(name string, at *source.Topic) uuid.UUID {
	if at.ID.IsZero() {
		sum := sha256.Sum256([]byte(name))
		return uuid.UUID(sum[:16])
	}
	return at.ID
}

func (r *round) readMetadata(topics []string) (*source.Metadata, error) {
	m, err := task.Await(r.task, func(done func(*source.Metadata, error)) { r.cluster.Metadata(topics, done) })
	if err != nil {
		return nil, fmt.Errorf("cannot read the cluster's metadata; check --bootstrap-server and --command-config: %w", err)
	}
	return m, nil
}

// readTopics gives the checkpoint its topics, with their settings and partitions.
func (r *round) readTopics() (err error) {
	if r.metadata, err = r.readMetadata(nil); err != nil {
		return err
	}
	if id := r.metadata.ClusterID; r.last.Number > 0 && id != r.last.ClusterID {
		return fatal{fmt.Errorf("the store has the backup of cluster %.40q, and this is cluster %.40q; give each cluster its own prefix", r.last.ClusterID, id)}
	}
	r.checkpoint.ClusterID = r.metadata.ClusterID
	if err := r.dropDeletedTopics(); err != nil {
		return err
	}
	for _, name := range slices.Sorted(maps.Keys(r.metadata.Topics)) {
		if at := r.metadata.Topics[name]; !at.IsInternal && r.selects(name) {
			r.addTopic(name, at)
		}
	}
	if err := r.checkFirstRound(); err != nil {
		return err
	}
	for _, name := range slices.DeleteFunc(r.last.State.Topics.Keys(), r.selects) {
		r.logger.Warn("The backup drops a topic that --topics or --exclude now leaves out; earlier checkpoints have it until they expire", "topic", name)
	}
	for _, required := range r.Required {
		if !slices.ContainsFunc(namesOf(r.topics), required.MatchString) && r.isNew("pattern "+required.String()) {
			r.logger.Warn("A part of --topics matches no topic; check it, and that the user has Describe on the topic", "part", required.String())
		}
	}
	for topics := range slices.Chunk(r.topics, topicsPerRequest) {
		r.readSettings(topics)
	}
	return nil
}

// checkFirstRound refuses a pattern or a login with which the backup would be of no use.
func (r *round) checkFirstRound() error {
	if r.status.Checkpoints == 0 && len(r.topics) == 0 && !r.hasLostAllTopics() {
		return errors.New("no topic of the cluster matches --topics; check it and --exclude, and that the user has Describe on the topics")
	}
	if r.last.Number > 0 {
		return nil
	}
	_, err := anyBroker(r, func(m *source.Metadata, done func(struct{}, error)) {
		r.cluster.CheckRead(m, namesOf(r.topics), func(err error) { done(struct{}{}, err) })
	})
	return err
}

// hasLostAllTopics reports whether deletions, and no change of the patterns, explain a checkpoint without topics.
func (r *round) hasLostAllTopics() bool {
	if slices.ContainsFunc(r.last.State.Topics.Keys(), func(name string) bool { return !r.selects(name) }) {
		return false
	}
	for _, d := range r.checkpoint.State.Deleted {
		if r.selects(d.Name) {
			return true
		}
	}
	return false
}

func namesOf(topics []*topic) []string {
	names := make([]string, len(topics))
	for i, t := range topics {
		names[i] = t.name
	}
	return names
}

// dropDeletedTopics removes the topics that two brokers no longer have. One broker's metadata may be
// outdated, and a listing silently leaves out what the user may not describe.
func (r *round) dropDeletedTopics() error {
	state := r.checkpoint.State
	var suspects []string
	for _, name := range state.Topics.Keys() {
		if at := r.metadata.Topics[name]; !r.selects(name) {
			r.dropTopic(name).IsExcluded = true
		} else if at == nil || topicID(name, at) != state.Topics[name].ID {
			suspects = append(suspects, name)
		}
	}
	if len(suspects) == 0 {
		return nil
	}
	second, err := r.readMetadata(suspects)
	if err != nil {
		return err
	}
	for _, name := range suspects {
		switch at := second.Topics[name]; {
		case at == nil, errors.Is(at.Err, kerr.UnknownTopicOrPartition), at.Err == nil && topicID(name, at) != state.Topics[name].ID:
			r.logger.Warn("The cluster has deleted a topic; earlier checkpoints still have it", "topic", name, "lastCheckpoint", archive.FormatTime(r.last.TimeMs))
			r.dropTopic(name)
		default:
			r.metadata.Topics[name] = at
		}
	}
	return nil
}

func (r *round) dropTopic(name string) *archive.Deleted {
	state := r.checkpoint.State
	t := state.Topics[name]
	deleted := &archive.Deleted{Name: name, Partitions: t.Partitions, FirstMs: t.FirstMs, LastMs: t.LastWholeMs(r.last)}
	delete(state.Topics, name)
	for i := range t.Partitions {
		delete(state.Partitions, archive.PartitionKey(t.ID, i))
	}
	if len(state.Deleted) >= maxDeleted {
		ids := state.Deleted.Keys()
		slices.SortStableFunc(ids, func(a, b string) int { return cmp.Compare(state.Deleted[a].LastMs, state.Deleted[b].LastMs) })
		for _, id := range ids[:maxDeleted/10] {
			delete(state.Deleted, id)
		}
	}
	state.Deleted[t.ID.String()] = deleted
	return deleted
}

func (r *round) addTopic(name string, at *source.Topic) {
	state := r.checkpoint.State
	t := &topic{name: name, previous: state.Topics[name], Topic: &archive.Topic{ID: topicID(name, at)}}
	if t.previous != nil {
		*t.Topic = *t.previous
	}
	switch {
	case at.Err != nil && t.previous == nil, len(at.Leaders) == 0 && t.previous == nil: // it is being created
		return
	case at.Err != nil:
		t.err = fmt.Errorf("the cluster responds with %s for it", kerr.Name(kerr.Code(at.Err)))
	default:
		t.Partitions, t.ReplicationFactor = max(t.Partitions, int32(len(at.Leaders))), at.MostReplicas()
	}
	state.Topics[name], r.topics = t.Topic, append(r.topics, t)
	for i := range t.Partitions {
		r.addPartition(t, i)
	}
}

// anyBroker asks the brokers in turn until one responds. ask gets metadata that names only that broker.
func anyBroker[T any](r *round, ask func(m *source.Metadata, done func(T, error))) (result T, err error) {
	for _, addr := range r.metadata.Addresses() {
		if r.isSilent[addr] {
			continue
		}
		one := &source.Metadata{ClusterID: r.metadata.ClusterID, Brokers: map[int32]string{0: addr}}
		result, err = task.Await(r.task, func(done func(T, error)) { ask(one, done) })
		if err == nil || isRefusal(err) || len(r.isSilent) == len(r.metadata.Brokers)-1 {
			break
		}
		r.isSilent[addr] = true
	}
	return result, err
}

// readSettings keeps a topic's last known settings if it cannot read them.
func (r *round) readSettings(topics []*topic) {
	all, err := anyBroker(r, func(m *source.Metadata, done func(map[string]source.Settings, error)) {
		r.cluster.Settings(m, namesOf(topics), nil, done)
	})
	for _, t := range topics {
		s := all[t.name]
		if err := cmp.Or(err, s.Err); err != nil {
			t.err = cmp.Or(t.err, fmt.Errorf("cannot read its settings: %w", err))
			continue
		}
		t.minISR, _ = strconv.Atoi(s.Values["min.insync.replicas"])
		t.Settings, t.Defaults = nil, map[string]string{}
		if len(s.Own) > 0 {
			t.Settings = s.Own
		}
		for _, key := range keptDefaults {
			if value, ok := s.Values[key]; ok && s.Own[key] == "" {
				t.Defaults[key] = value
			}
		}
	}
}
