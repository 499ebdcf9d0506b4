package group

import (
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/sharegroup"
)

// Reading is what a group reads: the topics that its members subscribe to, and those for which it has offsets.
type Reading struct {
	Group   string
	IsShare bool           // its offsets are with the share coordinator
	Topics  []TopicReading // sorted by name
}

// TopicReading is one topic of a Reading.
type TopicReading struct {
	Topic        string
	IsSubscribed bool
	Offsets      []CommittedOffset // sorted by partition
}

// CommittedOffset is a group's offset in a partition.
type CommittedOffset struct {
	Partition int32
	Offset    int64
}

// Readings describes some groups of this coordinator, in no order. With a topic, it describes only that topic, and leaves
// out the groups that do not read it.
func (s *Service) Readings(ids map[string]bool, topic string, done func([]Reading)) {
	coordinator.Survey(s.runtime, func(sh *shard) (all []Reading) {
		for id, g := range sh.groups {
			if !ids[id] {
				continue
			}
			if r := sh.readingOf(g, topic); topic == "" || len(r.Topics) > 0 {
				all = append(all, r)
			}
		}
		return all
	}, done)
}

func (s *shard) readingOf(g anyGroup, only string) Reading {
	r := Reading{Group: g.groupID(), IsShare: g.groupType() == shareType}
	var subscribed []string
	if !g.isEmpty() {
		subscribed = g.subscriptions()
		slices.Sort(subscribed)
	}
	topics := slices.Clone(subscribed)
	if share, ok := groupAs[*sharegroup.Group](s, r.Group); ok {
		for t := range share.Initialized().ByTopic(s.host) {
			topics = append(topics, t.Name)
		}
	}
	committed := s.offsets.committed[r.Group]
	if committed != nil {
		for _, t := range committed.topics {
			topics = append(topics, t.topic)
		}
	}
	slices.Sort(topics)
	for _, name := range slices.Compact(topics) {
		if only == "" || name == only {
			_, isSubscribed := slices.BinarySearch(subscribed, name)
			r.Topics = append(r.Topics, TopicReading{name, isSubscribed, committed.of(name).list()})
		}
	}
	return r
}

func (p *partitionOffsets) list() []CommittedOffset {
	if p == nil {
		return nil
	}
	all := make([]CommittedOffset, 0, len(p.entries))
	for _, e := range p.entries {
		if e.offset >= 0 {
			all = append(all, CommittedOffset{e.partition, e.offset})
		}
	}
	return all
}

func (g *classicGroup) subscriptions() []string        { return slices.Collect(maps.Keys(g.subscribedTopics)) }
func (g *serverAssignedGroup) subscriptions() []string { return g.Subscriptions() }
