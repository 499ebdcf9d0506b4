package replication

import (
	"fmt"

	"github.com/ottla-io/ottla/internal/controller/topicname"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/metadata/registration"
	"github.com/ottla-io/ottla/internal/timeline"
)

// ReplayTopic adds a topic without partitions.
func (m *Manager) ReplayTopic(r *metadata.TopicRecord) error {
	if id, ok := m.idsByName.Get(r.Name); ok {
		return fmt.Errorf("topic %s already exists with id %s", r.Name, id)
	}
	if m.topics.Has(r.TopicId) {
		return fmt.Errorf("topic id %s of topic %s is in use", r.TopicId, r.Name)
	}
	m.idsByName.Put(r.Name, r.TopicId)
	if topicname.CanCollide(r.Name) {
		key := topicname.CollisionKey(r.Name)
		names, ok := m.collisions.Get(key)
		if !ok {
			names = timeline.NewOrderedSet[string](m.registry)
			m.collisions.Put(key, names)
		}
		names.Add(r.Name)
	}
	m.topics.Put(r.TopicId, &Topic{r.Name, r.TopicId, timeline.NewList[partition](m.registry)})
	m.logger.Debug("Replayed topic", "topic", r.Name, "topicId", r.TopicId)
	return nil
}

// maxPartitionGap bounds how far a partition's id may exceed the number of partitions replayed so
// far. Gaps are allowed because a snapshot may list partitions in any order. They are bounded
// because the list of partitions grows to the id, so a corrupt id could exhaust memory.
const maxPartitionGap = 1 << 20

// ReplayPartition adds or replaces a partition.
func (m *Manager) ReplayPartition(r *metadata.PartitionRecord) error {
	tp := topicPartition{r.TopicId, r.PartitionId}
	t, prev := m.find(tp)
	switch {
	case t == nil:
		return fmt.Errorf("partition %d belongs to the unknown topic id %s", r.PartitionId, r.TopicId)
	case r.PartitionId < 0 || int(r.PartitionId) > t.partitions.Len()+maxPartitionGap:
		return fmt.Errorf("partition %d is out of range for topic %s, which has %d partitions", r.PartitionId, t.Name,
			t.partitions.Len())
	}
	p, err := registration.New(r)
	if err != nil {
		return err
	}
	if prev != nil && prev.Equal(p) {
		return nil
	}
	t.partitions.Put(r.PartitionId, p)
	m.updateIndexes(tp, prev, p)
	m.logPartition(t, r.PartitionId, p)
	return nil
}

// ReplayPartitionChange applies a change to a partition.
func (m *Manager) ReplayPartitionChange(r *metadata.PartitionChangeRecord) error {
	tp := topicPartition{r.TopicId, r.PartitionId}
	t, prev := m.find(tp)
	if t == nil {
		return fmt.Errorf("partition %d belongs to the unknown topic id %s", r.PartitionId, r.TopicId)
	}
	if prev == nil {
		return fmt.Errorf("topic %s has no partition %d", t.Name, r.PartitionId)
	}
	p, err := prev.Merge(r)
	if err != nil {
		return err
	}
	t.partitions.Put(r.PartitionId, p)
	m.updateIndexes(tp, prev, p)
	m.logPartitionChange(t, r.PartitionId, prev, p)
	return nil
}

// ReplayRemoveTopic removes a topic with its partitions and settings.
func (m *Manager) ReplayRemoveTopic(r *metadata.RemoveTopicRecord) error {
	t, ok := m.topics.Delete(r.TopicId)
	if !ok {
		return fmt.Errorf("topic id %s is unknown", r.TopicId)
	}
	m.idsByName.Delete(t.Name)
	if topicname.CanCollide(t.Name) {
		key := topicname.CollisionKey(t.Name)
		if names, ok := m.collisions.Get(key); ok {
			names.Delete(t.Name)
			if names.Len() == 0 {
				m.collisions.Delete(key)
			}
		}
	}
	m.configs.DeleteTopic(t.Name)
	for id, p := range t.partitions.All() {
		m.updateIndexes(topicPartition{t.ID, id}, p, nil)
	}
	m.logger.Debug("Replayed topic removal", "topic", t.Name, "topicId", t.ID)
	return nil
}

// ReplayClearELR empties the eligible leader replicas (ELR) and the last known ELR of one topic's
// partitions, or of all partitions if the record names no topic.
func (m *Manager) ReplayClearELR(r *metadata.ClearElrRecord) error {
	if r.TopicName == "" {
		for _, t := range m.topics.All() {
			m.clearELR(t)
		}
		return nil
	}
	t := m.TopicByName(r.TopicName)
	if t == nil {
		return fmt.Errorf("topic %s is unknown", r.TopicName)
	}
	m.clearELR(t)
	return nil
}

func (m *Manager) clearELR(t *Topic) {
	var ids []int32
	for id, p := range t.partitions.All() {
		if len(p.ELR) > 0 || len(p.LastKnownELR) > 0 {
			ids = append(ids, id)
		}
	}
	for _, id := range ids {
		prev, _ := t.partitions.Get(id)
		p := prev.WithoutELR()
		t.partitions.Put(id, p)
		m.updateIndexes(topicPartition{t.ID, id}, prev, p)
		m.logPartitionChange(t, id, prev, p)
	}
}
