package restore

import (
	"cmp"
	"fmt"
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/env/task"
	"github.com/ottla-io/ottla/internal/logging/plural"
	"github.com/ottla-io/ottla/internal/mirror/source"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/mirrorapi"
)

var retentionKeys = []string{"retention.bytes", "retention.ms"}

// Retention returns the limits that the topic had, as key=value.
func (t *Topic) Retention() (pairs []string) {
	for _, key := range retentionKeys {
		if value := t.Setting(key); value != "" && value != "-1" {
			pairs = append(pairs, key+"="+value)
		}
	}
	return pairs
}

// ApplyRetention gives restored topics the retention that they had in their checkpoint, and returns them.
// It leaves alone a topic whose retention someone has set since.
func ApplyRetention(t *task.Task, o Options) (changed []*Topic, _ error) {
	r := newRun(t, &o)
	defer r.close()
	m, err := r.planForExisting()
	if err != nil {
		return nil, err
	}
	settings, err := task.Await(t, func(done func(map[string]source.Settings, error)) {
		r.cluster.Settings(m, slices.Sorted(maps.Keys(r.plan.byName)), append([]string{policyKey, tieredKey}, retentionKeys...), done)
	})
	if err != nil {
		return nil, err
	}
	for _, topic := range r.plan.Topics {
		switch now := settings[topic.Name]; {
		case len(topic.Retention()) == 0:
		case !r.destination.hasTopic[topic.Name]:
			return nil, errNoTopic(topic)
		case now.Err != nil:
			return nil, now.Err
		case m.Topics[topic.Name].ID == topic.ID:
			o.OnNote(fmt.Sprintf("Topic %s was not restored, and keeps its retention.", topic.Name))
		case slices.ContainsFunc(retentionKeys, func(key string) bool { return now.Own[key] != "-1" }):
			o.OnNote(fmt.Sprintf("Topic %s has a retention already, and keeps it.", topic.Name))
		default:
			changed = append(changed, topic)
		}
	}
	r.predictDeletions(m, changed, settings)
	err = r.alterTopics(changed, true /* validateOnly */, retentionKeys...)
	if err == nil && !o.DryRun {
		err = r.alterTopics(changed, false /* validateOnly */, retentionKeys...)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot set the retention: %w", cmp.Or(r.checkFinished(changed), err))
	}
	if !o.DryRun {
		r.inherit(changed, func(*Topic) []string { return retentionKeys })
	}
	return changed, nil
}

// checkFinished fails if one of the topics is still being restored. It returns nil if it cannot tell.
func (r *run) checkFinished(topics []*Topic) error {
	mirrors, _ := askMirror[[]mirrorapi.Mirror](r.destination, protocol.MirrorDescribe, mirrorapi.Name{})
	owners := mirrorsByTopic(mirrors)
	for _, t := range topics {
		if isRestore(owners[t.Name]) {
			return fmt.Errorf("the restore of topic %s has not finished; wait for it, or repeat its command if it was interrupted", t.Name)
		}
	}
	return nil
}

// planForExisting plans a change of topics that the cluster has, which needs none of the stored records.
func (r *run) planForExisting() (*source.Metadata, error) {
	if err := r.open(); err != nil {
		return nil, err
	}
	c, err := Select(r.archive, r.AtMs)
	if err != nil {
		return nil, err
	}
	if err := r.checkGroups(r.archive, c); err != nil {
		return nil, err
	}
	if err := r.planFor(c); err != nil {
		return nil, err
	}
	return r.metadata(nil)
}

func errNoTopic(t *Topic) error {
	return fmt.Errorf("the cluster has no topic %s with %s; restore it, or leave it out with --exclude", t.Name, plural.Count(t.Partitions, "partition"))
}
