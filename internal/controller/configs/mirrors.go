package configs

import (
	"slices"

	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Mirrors is the resource whose settings are the state of the mirrors.
var Mirrors = Resource{Broker, mirrorledger.Resource}

// MirrorOf returns the mirror that keeps a topic read-only, if there is one.
func (m *Manager) MirrorOf(topic string, id uuid.UUID) (mirror string, isReadOnly bool) {
	return mirrorledger.ReadOnly(m.Stored(Mirrors, mirrorledger.TopicKey(topic)), id)
}

// AnyMirror returns the name of a mirror, if there is one.
func (m *Manager) AnyMirror() (name string, exists bool) {
	if entries, ok := m.byResource.Get(Mirrors); ok {
		for key := range entries.All() {
			if name, ok := mirrorledger.MirrorOf(key); ok {
				return name, true
			}
		}
	}
	return "", false
}

// HasMirrorTopics reports whether a mirror has entries for other topics than the given ones.
func (m *Manager) HasMirrorTopics(mirror string, except []mirrorledger.TopicChange) bool {
	entries := m.copyOf(Mirrors)
	for _, t := range except {
		delete(entries, mirrorledger.TopicKey(t.Name))
	}
	for key, text := range entries {
		if _, isTopic := mirrorledger.TopicOf(key); isTopic {
			if t, err := mirrorledger.ParseTopic(text); err == nil && t.Mirror == mirror {
				return true
			}
		}
	}
	return false
}

// AlterForMirror returns the records with which a mirror changes settings of its topic.
func (m *Manager) AlterForMirror(topic string, settings []Alteration) ([]metadata.Versioned, error) {
	res := Resource{Topic, topic}
	var records []metadata.Versioned
	for _, s := range slices.Concat(settings, m.fitLocalRetention(res, settings)) {
		switch current, isSet := m.value(res, s.Key); {
		case s.Op == OpDelete && isSet:
			records = append(records, Record(res, s.Key, "", false))
		case s.Op != OpDelete && (!isSet || current != *s.Value):
			records = append(records, Record(res, s.Key, *s.Value, true))
		}
	}
	if len(records) == 0 {
		return nil, nil
	}
	return slices.Concat(records, m.ClearELRRecords(records)), m.validate(res, records, nil, false /* isNewTopic */, true /* forwarded */)
}

// checkMirrored refuses a client's changes to the settings that a mirror owns.
func (m *Manager) checkMirrored(res Resource, changes []metadata.Versioned) error {
	if res.Type != Topic || m.TopicID == nil {
		return nil
	}
	mirror, isReadOnly := m.MirrorOf(res.Name, m.TopicID(res.Name))
	if !isReadOnly {
		return nil
	}
	for _, v := range changes {
		r := v.Record.(*metadata.ConfigRecord)
		key := r.Name
		if key == tieredKey && m.isTiered(res) && !isTrue(r.Value) {
			return operation.Rejectf(kerr.PolicyViolation, "%s: without its remote tier, the topic would lack records of mirror %s; promote it first", res, mirror)
		}
		if slices.Contains(mirrorledger.FollowedSettings, key) || slices.Contains(mirrorledger.RetentionSettings, key) {
			return operation.Rejectf(kerr.PolicyViolation,
				"%s: mirror %s takes %s from its source; change it there, or promote the topic first", res, mirror, key)
		}
	}
	return nil
}
