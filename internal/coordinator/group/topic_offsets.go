package group

import (
	"cmp"
	"iter"
	"slices"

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
	group   string
	entries []offsetEntry          // unordered
	index   map[topicPartition]int // positions in entries; nil up to maxScanned entries
	// lastCommitMs is the latest commit time that any entry has had.
	lastCommitMs int64
}

type offsetEntry struct {
	key   topicPartition
	value offset
}

// maxScanned is the number of offsets up to which a group uses a linear search. For such small
// groups, an index would double the memory.
const maxScanned = 16

func (t *topicOffsets) count() int {
	if t == nil {
		return 0
	}
	return len(t.entries)
}

func (t *topicOffsets) find(tp topicPartition) (int, bool) {
	if t == nil {
		return 0, false
	}
	if t.index != nil {
		i, ok := t.index[tp]
		return i, ok
	}
	for i := range t.entries {
		if t.entries[i].key == tp {
			return i, true
		}
	}
	return 0, false
}

func (t *topicOffsets) get(topic string, partition int32) (offset, bool) {
	if i, ok := t.find(topicPartition{topic, partition}); ok {
		return t.entries[i].value, true
	}
	return offset{}, false
}

// all yields a copy of the offsets, sorted by topic and partition.
func (t *topicOffsets) all() iter.Seq2[topicPartition, offset] {
	return func(yield func(topicPartition, offset) bool) {
		if t == nil {
			return
		}
		sorted := slices.Clone(t.entries)
		slices.SortFunc(sorted, func(a, b offsetEntry) int { return compareTopicPartition(a.key, b.key) })
		for _, e := range sorted {
			if !yield(e.key, e.value) {
				return
			}
		}
	}
}

// put returns the offset that it has replaced, if there was one.
func (t *topicOffsets) put(tp topicPartition, o offset) (old offset, replaced bool) {
	t.lastCommitMs = max(t.lastCommitMs, o.commitTimeMs)
	if i, ok := t.find(tp); ok {
		old = t.entries[i].value
		t.entries[i].value = o
		return old, true
	}
	t.entries = append(t.entries, offsetEntry{tp, o})
	if t.index == nil && len(t.entries) > maxScanned {
		t.index = make(map[topicPartition]int)
	}
	// Index the entries that are not indexed yet: all of them for a new index, or else the last
	// one.
	for i := len(t.index); t.index != nil && i < len(t.entries); i++ {
		t.index[t.entries[i].key] = i
	}
	return offset{}, false
}

// removeAt removes an entry by moving the last entry into its place.
func (t *topicOffsets) removeAt(i int) {
	last := len(t.entries) - 1
	if t.index != nil {
		t.index[t.entries[last].key] = i
		delete(t.index, t.entries[i].key)
	}
	t.entries[i] = t.entries[last]
	t.entries = slices.Delete(t.entries, last, last+1)
}

// groupOffsets maps a group id to its offsets. A group without offsets has no entry.
type groupOffsets map[string]*topicOffsets

func (g groupOffsets) put(group, topic string, partition int32, o offset) (old offset, replaced bool) {
	t := g[group]
	if t == nil {
		t = &topicOffsets{group: group}
		g[group] = t
	}
	return t.put(topicPartition{topic, partition}, o)
}

func (g groupOffsets) remove(group, topic string, partition int32) {
	t := g[group]
	if i, ok := t.find(topicPartition{topic, partition}); ok {
		t.removeAt(i)
		if len(t.entries) == 0 {
			delete(g, group)
		}
	}
}

// withTopics returns the groups that have an offset for one of the topics, in no order.
func (g groupOffsets) withTopics(topics map[string]uuid.UUID) (groups []string) {
	for id, t := range g {
		for i := range t.entries {
			if _, ok := topics[t.entries[i].key.topic]; ok {
				groups = append(groups, id)
				break
			}
		}
	}
	return groups
}
