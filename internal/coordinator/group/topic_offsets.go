package group

import (
	"cmp"
	"iter"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/uuid"
)

type topicPartition struct {
	topic     string
	partition int32
}

func compareTopicPartition(a, b topicPartition) int {
	return cmp.Or(cmp.Compare(a.topic, b.topic), cmp.Compare(a.partition, b.partition))
}

// topicOffsets is one group's offsets by topic and partition. A nil pointer reads as empty.
type topicOffsets struct {
	group  string
	topics []*partitionOffsets // sorted by name; none is empty
	total  int                 // the number of offsets
	bytes  int                 // the estimated memory, without the group's id
	// lastCommitMs is the latest commit time that any entry has had.
	lastCommitMs int64
}

func (t *topicOffsets) count() int {
	if t == nil {
		return 0
	}
	return t.total
}

func (t *topicOffsets) position(topic string) (int, bool) {
	return slices.BinarySearchFunc(t.topics, topic, func(p *partitionOffsets, topic string) int { return strings.Compare(p.topic, topic) })
}

// of returns the offsets of a topic, or nil.
func (t *topicOffsets) of(topic string) *partitionOffsets {
	if t == nil {
		return nil
	}
	if i, ok := t.position(topic); ok {
		return t.topics[i]
	}
	return nil
}

func (t *topicOffsets) get(topic string, partition int32) (offset, bool) {
	return t.of(topic).get(partition)
}

// all yields the offsets, sorted by topic and partition. They must not change meanwhile.
func (t *topicOffsets) all() iter.Seq2[topicPartition, offset] {
	return func(yield func(topicPartition, offset) bool) {
		if t == nil {
			return
		}
		for _, p := range t.topics {
			for i := range p.entries {
				if !yield(topicPartition{p.topic, p.entries[i].partition}, p.at(i)) {
					return
				}
			}
		}
	}
}

// put returns the offsets of the topic if this is its first, and otherwise nil.
func (t *topicOffsets) put(topic string, partition int32, o offset) (added *partitionOffsets) {
	t.lastCommitMs = max(t.lastCommitMs, o.commitTimeMs)
	i, ok := t.position(topic)
	if !ok {
		added = &partitionOffsets{topic: topic, topicID: o.topicID}
		t.topics = insert(t.topics, i, added)
	}
	p := t.topics[i]
	t.tally(p, -1)
	p.put(partition, o)
	t.tally(p, 1)
	return added
}

func (t *topicOffsets) remove(topic string, partition int32) {
	i, ok := t.position(topic)
	if !ok {
		return
	}
	p := t.topics[i]
	t.tally(p, -1)
	p.remove(partition)
	t.tally(p, 1)
	if len(p.entries) == 0 {
		t.topics = removeAt(t.topics, i)
	}
}

// tally adds a topic to the totals, or with a sign of -1 takes it out.
func (t *topicOffsets) tally(p *partitionOffsets, sign int) {
	t.total += sign * len(p.entries)
	t.bytes += sign * p.bytes()
}

// groupOffsets maps a group id to its offsets. A group without offsets has no entry.
type groupOffsets map[string]*topicOffsets

// open returns the offsets of a group, into which the caller must put one.
func (g groupOffsets) open(group string) *topicOffsets {
	t := g[group]
	if t == nil {
		t = &topicOffsets{group: group}
		g[group] = t
	}
	return t
}

func (g groupOffsets) remove(group, topic string, partition int32) {
	if t := g[group]; t != nil {
		t.remove(topic, partition)
		if t.total == 0 {
			delete(g, group)
		}
	}
}

// withTopics returns the groups that have an offset for one of the topics, in no order.
func (g groupOffsets) withTopics(topics map[string]uuid.UUID) (groups []string) {
	for id, t := range g {
		for _, p := range t.topics {
			if _, ok := topics[p.topic]; ok {
				groups = append(groups, id)
				break
			}
		}
	}
	return groups
}
