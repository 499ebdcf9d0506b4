package group

import (
	"cmp"
	"slices"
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
	EachWait(visit func(condition.Wait))
	ResumedMs() int64
}

func (g *serverAssignedGroup) owners() ownerFinder {
	if committing, ok := g.protocolGroup.(committingGroup); ok {
		return committing.OwnerOf
	}
	return noOwner
}

func (m *member) owner() condition.Owner {
	return condition.Owner{Member: m.id, Client: m.clientID, Host: m.clientHost}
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
			return m.owner()
		}
		return condition.Owner{}
	}
}

// memberProgress knows for how long none of a member's offsets has moved. The partitions without an owner count as those of
// one member, so a group whose assignment is unknown is judged as a whole.
type memberProgress struct {
	ownerOf ownerFinder
	still   map[string]time.Duration    // by member id
	moves   map[string][]condition.Move // by member id; those with the most lag first
}

// movesPerMember bounds the reads of the logs that tell whether a member replays old records.
const movesPerMember = 8

// memberProgressOf looks at all offsets of a group, also at those that the reader may not see. It notes moves only
// in the partitions that ends has.
func (s *shard) memberProgressOf(g anyGroup, ends Ends, nowMs int64) *memberProgress {
	p := &memberProgress{ownerOf: g.owners(), still: map[string]time.Duration{}, moves: map[string][]condition.Move{}}
	for _, t := range s.offsets.committed[g.groupID()].topics {
		for i, e := range t.entries {
			member := p.ownerOf(t.topic, e.partition).Member
			still := duration.Millis(max(nowMs-t.movedMs(i), 0))
			if known, ok := p.still[member]; !ok || still < known {
				p.still[member] = still
			}
			end, isKnown := ends[t.topic][e.partition]
			if isKnown && still < condition.BehindAfter && e.offset > 0 {
				p.addMove(member, condition.Move{Topic: t.topic, Partition: e.partition, Offset: e.offset, Lag: end - e.offset, Ago: still})
			}
		}
	}
	return p
}

func (p *memberProgress) addMove(member string, m condition.Move) {
	moves := append(p.moves[member], m)
	slices.SortStableFunc(moves, func(a, b condition.Move) int { return cmp.Compare(b.Lag, a.Lag) })
	p.moves[member] = moves[:min(len(moves), movesPerMember)]
}

// addOwner completes a backlog.
func (p *memberProgress) addOwner(b *condition.Backlog) {
	b.Owner = p.ownerOf(b.Topic, b.Partition)
	b.OwnerStill = p.still[b.Owner.Member]
	b.OwnerMoves = p.moves[b.Owner.Member]
}
