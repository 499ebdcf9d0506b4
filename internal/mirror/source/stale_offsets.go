package source

import (
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
)

// A coordinator that was down while a topic was deleted keeps its offsets. It reports them among all of a group's offsets,
// but not to a consumer that names the new topic. A group's offsets of a topic therefore count only after a request that
// names them has returned them all. That takes one more request for each group and topic id.

// maxConfirmed bounds the memory for groups that come and go.
const maxConfirmed = 1 << 19

type groupTopic struct {
	group, topic string
	topicID      uuid.UUID
}

// dropStale reads the groups again that have offsets which are not confirmed.
func (r *commitReader) dropStale(m *Metadata, groups []Group, done func()) {
	named := &commitReader{Cluster: r.Cluster, stable: r.stable, isWanted: r.isWanted, results: map[string]Commits{}, topics: map[string][]protocol.OffsetFetchRequestTopics{}}
	key := func(group, topic string) groupTopic { return groupTopic{group, topic, r.topicIDs[topic]} }
	var doubted []Group
	for _, g := range groups {
		for p := range r.results[g.ID].Offsets {
			if !r.confirmed[key(g.ID, p.Topic)] {
				doubted, named.results[g.ID], named.topics[g.ID] = append(doubted, g), Commits{Err: errLeftOut}, namesOf(r.results[g.ID].Offsets)
				break
			}
		}
	}
	inBatches(m, doubted, named.fetchBatch, func(error) {
		if r.confirmed == nil || len(r.confirmed) > maxConfirmed {
			r.confirmed = map[groupTopic]bool{}
		}
		for id, again := range named.results {
			if again.Err == nil && len(again.Offsets) == len(r.results[id].Offsets) {
				for _, t := range named.topics[id] {
					r.confirmed[key(id, t.Name)] = true
				}
			}
			r.results[id] = again
		}
		done()
	})
}

func namesOf(offsets map[Partition]Commit) (topics []protocol.OffsetFetchRequestTopics) {
	for _, p := range SortedPartitions(offsets) {
		if len(topics) == 0 || topics[len(topics)-1].Name != p.Topic {
			topics = append(topics, protocol.OffsetFetchRequestTopics{Name: p.Topic})
		}
		t := &topics[len(topics)-1]
		t.PartitionIndexes = append(t.PartitionIndexes, p.Index)
	}
	return topics
}
