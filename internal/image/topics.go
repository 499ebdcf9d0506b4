package image

import (
	"iter"
	"slices"

	"github.com/ottla-io/ottla/internal/metadata/registration"
	"github.com/ottla-io/ottla/internal/uuid"
)

// NoLeader is the leader of a partition that has none.
const NoLeader = registration.NoLeader

// Topics is Kafka's TopicsImage.
type Topics struct {
	byName *table[string, *Topic]
	byID   *table[string, *Topic] // keyed by idKey
}

// Topic is Kafka's TopicImage. It is immutable.
type Topic struct {
	Name string
	ID   uuid.UUID
	// Partitions is indexed by partition id.
	Partitions []*Partition
	// uncleanElections is indexed by partition id. It is not in snapshots; see UncleanElection.
	uncleanElections map[int32]UncleanElection
}

// Partition is a partition's registration. It is immutable, and may share its slices with other
// partitions.
type Partition = registration.Partition

func idKey(id uuid.UUID) string { return string(id[:]) }

// ByName returns the topic with the given name, or nil.
func (t *Topics) ByName(name string) *Topic {
	if t == nil {
		return nil
	}
	topic, _ := t.byName.get(name)
	return topic
}

// ByID returns the topic with the given id, or nil.
func (t *Topics) ByID(id uuid.UUID) *Topic {
	if t == nil {
		return nil
	}
	topic, _ := t.byID.get(string(id[:]))
	return topic
}

// Len returns the number of topics.
func (t *Topics) Len() int {
	if t == nil {
		return 0
	}
	return t.byName.len()
}

// All iterates over the topics, sorted by name.
func (t *Topics) All() iter.Seq[*Topic] { return t.From("") }

// From iterates over the topics in name order, starting at the first name that is not below name.
func (t *Topics) From(name string) iter.Seq[*Topic] {
	return func(yield func(*Topic) bool) {
		if t == nil {
			return
		}
		for _, topic := range t.byName.from(name) {
			if !yield(topic) {
				return
			}
		}
	}
}

// Partition returns a partition of the named topic, or nil.
func (t *Topics) Partition(name string, partition int32) *Partition {
	return t.ByName(name).Partition(partition)
}

// Partition returns the partition with the given id, or nil. t may be nil.
func (t *Topic) Partition(id int32) *Partition {
	if t == nil || id < 0 || int(id) >= len(t.Partitions) {
		return nil
	}
	return t.Partitions[id]
}

func (t *Topic) equal(o *Topic) bool {
	return t.Name == o.Name && t.ID == o.ID && slices.EqualFunc(t.Partitions, o.Partitions, (*Partition).Equal)
}
