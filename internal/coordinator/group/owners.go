package group

import (
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/coordinator/group/consumer"
	"github.com/ottla-io/ottla/internal/duration"
)

// This file says which member has a partition, and when that member last moved an offset. A consumer that replays several
// partitions works through a large fetch from one of them, while its offsets in the others stand still for minutes.

// ownerFinder returns the member that has a partition, or the zero Owner.
type ownerFinder func(topic string, partition int32) condition.Owner

func noOwner(string, int32) condition.Owner { return condition.Owner{} }

// committingGroup is a protocolGroup whose members commit offsets.
type committingGroup interface {
	OwnerOf(topic string, partition int32) condition.Owner
}

func (g *serverAssignedGroup) owners() ownerFinder {
	if committing, ok := g.protocolGroup.(committingGroup); ok {
		return committing.OwnerOf
	}
	return noOwner
}

func (g *classicGroup) owners() ownerFinder {
	owners := map[topicPartition]*member{}
	for _, m := range g.members {
		for _, t := range consumer.AssignedPartitions(m.assignment) {
			for _, partition := range t.Partitions {
				owners[topicPartition{t.Topic, partition}] = m
			}
		}
	}
	return func(topic string, partition int32) condition.Owner {
		if m := owners[topicPartition{topic, partition}]; m != nil {
			return condition.Owner{Member: m.id, Client: m.clientID, Host: m.clientHost}
		}
		return condition.Owner{}
	}
}

// memberProgress knows for how long none of a member's offsets has moved. The partitions without an owner count as those of
// one member, so a group whose assignment is unknown is judged as a whole.
type memberProgress struct {
	ownerOf ownerFinder
	still   map[string]time.Duration // by member id
}

// memberProgressOf looks at all offsets of a group, also at those that the reader may not see.
func (s *shard) memberProgressOf(g anyGroup, nowMs int64) *memberProgress {
	p := &memberProgress{ownerOf: g.owners(), still: map[string]time.Duration{}}
	for _, t := range s.offsets.committed[g.groupID()].topics {
		for i, e := range t.entries {
			member := p.ownerOf(t.topic, e.partition).Member
			still := duration.Millis(max(nowMs-t.movedMs(i), 0))
			if known, ok := p.still[member]; !ok || still < known {
				p.still[member] = still
			}
		}
	}
	return p
}

// addOwner completes a backlog.
func (p *memberProgress) addOwner(b *condition.Backlog) {
	b.Owner = p.ownerOf(b.Topic, b.Partition)
	b.OwnerStill = p.still[b.Owner.Member]
}
