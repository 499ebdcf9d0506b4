package balance

import (
	"cmp"
	"math"
	"slices"
)

// wish is a move that would spread a topic, but that alone would unbalance bytes or counts.
type wish struct {
	position
	from, to int32
}

// spreadTopics moves replicas of the topics that some broker has too many or too few of, smallest
// first. A move that would undo a more important goal is made only together with an opposite one.
func (m *model) spreadTopics() {
	var members, givers, takers []int32
	for b := range int32(len(m.brokers)) {
		if m.brokers[b].member {
			members = append(members, b)
		}
	}
	var wishes []wish
	for i := range m.topics {
		t := &m.topics[i]
		if t.end-t.first < 2 {
			continue
		}
		m.enter(t)
		givers, takers = givers[:0], takers[:0]
		least := t.leastSlack()
		for _, b := range members {
			switch excess, slack := m.topicExcess(t, b), max(least, 2*m.Tolerance*m.topicShare(t, b)); {
			case excess > slack:
				givers = append(givers, b)
			case excess < -slack:
				takers = append(takers, b)
			}
		}
		if len(givers)+len(takers) > 0 {
			m.spreadTopic(t, members, givers, takers, nil)
		}
		// A swap copies twice, which only a topic that is concentrated on some broker is worth.
		if slices.ContainsFunc(givers, func(b int32) bool { return m.topicExcess(t, b) > max(1.5, 0.6*m.topicShare(t, b)) }) {
			m.spreadTopic(t, members, givers, takers, &wishes)
		}
		m.leave(t)
		clear(m.inTopic) // wishes have counted on other brokers
	}
	m.grant(wishes)
}

// leastSlack is the number of replicas by which a broker may always miss its share of t. Byte moves
// need 1.5. The controller's own placement differs by nearly the replication factor, because the
// replicas of successive partitions overlap, and correcting that is not worth the copies.
func (t *topic) leastSlack() float64 {
	return max(1.5, float64(t.replicas)/float64(t.end-t.first)-0.75)
}

// spreadTopic makes the harmless moves of t, or with wishes notes the others and counts them as made.
func (m *model) spreadTopic(t *topic, members, givers, takers []int32, wishes *[]wish) {
	allows := func(p *part, b int32, sign int64) bool {
		return m.keepsSpread(t, b, sign) &&
			(wishes != nil || m.sparesBytes(b, sign*p.size) && (m.Goals&GoalReplicas == 0 || m.replicas.settled(b, sign)))
	}
	for j := t.end - 1; j >= t.first; j-- {
		p := &m.parts[j]
		if !p.movable {
			continue
		}
		best, bestCost, bestTo := -1, math.Inf(1), slot{}
		for i, s := range m.slotsOf(p) {
			if !m.brokers[s.broker].member || !allows(p, s.broker, -1) {
				continue
			}
			targets, relief := takers, m.cost(t, p, s.broker, -1)
			if m.topicExcess(t, s.broker) > rounding && slices.Contains(givers, s.broker) {
				targets = members
			}
			for _, b := range targets {
				if !allows(p, b, 1) || m.topicExcess(t, s.broker)-m.topicExcess(t, b) <= 1.001 {
					continue
				}
				if cost := m.cost(t, p, b, 1) - relief; cost < bestCost && m.mayMove(p, i, b) {
					if to, ok := m.place(p, b, s.dir); ok {
						best, bestCost, bestTo = i, cost, to
					}
				}
			}
		}
		switch {
		case best < 0:
		case wishes == nil:
			m.move(p, best, bestTo, ReasonTopics)
		default:
			from := m.slotsOf(p)[best].broker
			*wishes = append(*wishes, wish{position{p, best}, from, bestTo.broker})
			m.inTopic[from]--
			m.inTopic[bestTo.broker]++
		}
	}
}

// grant pairs opposite wishes of similar sizes.
func (m *model) grant(wishes []wish) {
	pair := func(w wish) [2]int32 { return [2]int32{min(w.from, w.to), max(w.from, w.to)} }
	slices.SortStableFunc(wishes, func(a, b wish) int {
		x, y := pair(a), pair(b)
		return cmp.Or(slices.Compare(x[:], y[:]), cmp.Compare(a.from, b.from), cmp.Compare(a.part.size, b.part.size))
	})
	run := func(from, to int32) (same []wish) {
		n := 0
		for n < len(wishes) && wishes[n].from == from && wishes[n].to == to {
			n++
		}
		same, wishes = wishes[:n], wishes[n:]
		return same
	}
	for len(wishes) > 0 {
		a, b := wishes[0].from, wishes[0].to
		there, back := run(a, b), run(b, a)
		for len(there) > 0 && len(back) > 0 {
			x, y := there[0], back[0]
			switch net := x.part.size - y.part.size; {
			case m.sparesBytes(a, -net) && m.sparesBytes(b, net) && m.canSwap(x.position, y.position):
				m.swap(x.position, y.position, ReasonTopics)
				there, back = there[1:], back[1:]
			case net < 0:
				there = there[1:]
			default:
				back = back[1:]
			}
		}
	}
}
