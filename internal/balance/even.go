package balance

import (
	"cmp"
	"math"
	"slices"
)

// effort is one attempt to even out a gauge. It works on the brokers that were outside their slack
// when it began, each until it is within half of it.
type effort struct {
	*model
	gauge   *gauge
	reason  Reason
	giving  []bool
	taking  []bool
	takers  []int32 // those that are taking
	members []int32
	active  int
	sources []source // of step
}

// newEffort returns nil if all brokers are within their slack.
func (m *model) newEffort(g *gauge, why Reason) *effort {
	e := &effort{model: m, gauge: g, reason: why, giving: make([]bool, len(m.brokers)), taking: make([]bool, len(m.brokers))}
	for b := range int32(len(m.brokers)) {
		if !m.brokers[b].member {
			continue
		}
		e.members = append(e.members, b)
		if e.giving[b], e.taking[b] = g.over(b), g.under(b); e.taking[b] {
			e.takers = append(e.takers, b)
		}
		if e.giving[b] || e.taking[b] {
			e.active++
		}
	}
	if e.active == 0 {
		return nil
	}
	return e
}

func (e *effort) retire(b int32) {
	switch excess, aim := e.gauge.excess(b), e.gauge.aim(b); {
	case e.giving[b] && excess <= aim:
		e.giving[b] = false
		e.active--
	case e.taking[b] && excess >= -aim:
		e.taking[b] = false
		e.takers = slices.DeleteFunc(e.takers, func(t int32) bool { return t == b })
		e.active--
	}
}

// rule says which moves a pass makes. It asks about the two brokers separately where it can, since a
// pass may look at every replica together with every broker.
type rule struct {
	// allows says whether broker b may gain (sign 1) or lose (sign -1) a replica of p.
	allows func(t *topic, p *part, b int32, sign int64) bool
	// pair is for conditions on both. Without it, only a broker below its share can gain.
	pair func(p *part, from, to int32) bool
	// toTakers keeps a giving broker from moving replicas to one that is within its slack.
	toTakers bool
}

// pass sweeps the partitions that wanted selects. From each it makes the best of the moves that the rule
// allows, from a giving broker or to a taking one, until there is none.
func (e *effort) pass(order direction, wanted func(*part) bool, r rule) {
	if e.active == 0 || r.toTakers && len(e.takers) == 0 {
		return
	}
	e.sweep(order, func(p *part) bool {
		return wanted(p) && (len(e.takers) > 0 ||
			!r.toTakers && e.active > 0 && slices.ContainsFunc(e.slotsOf(p), func(s slot) bool { return e.giving[s.broker] }))
	}, func(t *topic, p *part) {
		for e.step(t, p, r) {
		}
	})
}

// source is a replica that may leave its broker.
type source struct {
	slot int
	cost float64
}

func (e *effort) step(t *topic, p *part, r rule) bool {
	slots, targets := e.slotsOf(p), e.takers
	e.sources = e.sources[:0]
	for i, s := range slots {
		if e.brokers[s.broker].member && (e.giving[s.broker] || len(e.takers) > 0) && r.allows(t, p, s.broker, -1) {
			e.sources = append(e.sources, source{i, e.cost(t, p, s.broker, -1)})
			if e.giving[s.broker] && !r.toTakers {
				targets = e.members
			}
		}
	}
	if len(e.sources) == 0 {
		return false
	}
	best, bestCost, bestTo := -1, math.Inf(1), slot{}
	for _, b := range targets {
		if r.pair == nil && e.gauge.excess(b) >= 0 || !r.allows(t, p, b, 1) {
			continue
		}
		cost := e.cost(t, p, b, 1)
		for _, src := range e.sources {
			from := slots[src.slot]
			if cost-src.cost >= bestCost || !e.taking[b] && !e.giving[from.broker] ||
				!e.mayMove(p, src.slot, b) || r.pair != nil && !r.pair(p, from.broker, b) {
				continue
			}
			if to, ok := e.place(p, b, from.dir); ok {
				best, bestCost, bestTo = src.slot, cost-src.cost, to
			}
		}
	}
	if best < 0 {
		return false
	}
	from := slots[best].broker
	e.move(p, best, bestTo, e.reason)
	e.retire(from)
	e.retire(bestTo.broker)
	return true
}

// mayMove says whether broker b can have the replica in slot i, as far as brokers and racks go.
func (m *model) mayMove(p *part, i int, b int32) bool {
	from := m.slotsOf(p)[i].broker
	return !m.holds(p, b) && (m.brokers[from].rack == m.brokers[b].rack || m.inRack(p, b, i) <= m.inRack(p, from, i))
}

// copyCost is how many more bytes the plan copies if p goes from one broker to another. A replica
// that the plan moves anyway can go elsewhere for nothing.
func (m *model) copyCost(p *part, from, to int32) (bytes int64) {
	if _, was := m.home(p, to); !was {
		bytes += p.size
	}
	if _, was := m.home(p, from); !was {
		bytes -= p.size
	}
	return bytes
}

// keepsSpread says whether a broker can gain or lose a replica of the topic without passing its share
// by more than rounding.
func (m *model) keepsSpread(t *topic, b int32, sign int64) bool {
	return float64(sign)*m.topicExcess(t, b)+1 <= rounding
}

// evenBytes brings the brokers' bytes to their shares. Each pass is less choosy than the one before,
// and most efforts end in the first or second.
func (m *model) evenBytes() {
	e := m.newEffort(&m.bytes, ReasonBytes)
	if e == nil {
		return
	}
	g := e.gauge
	hasBytes := func(p *part) bool { return p.size > 0 }
	// A small log gains too little to be worth unbalancing the counts.
	worthwhile := func(_ *topic, p *part, b int32, sign int64) bool {
		return float64(p.size) >= m.meanSize/8 || m.replicas.settled(b, sign)
	}
	e.fill()
	// The counts are made up with small logs now, while there is room for their bytes. The passes below
	// take large logs, which hardly change the counts.
	m.pursue(GoalTopics, m.spreadTopics)
	m.pursue(GoalReplicas, m.evenReplicas)
	for _, b := range e.members {
		e.retire(b)
	}
	for _, toTakers := range []bool{true, false} {
		e.pass(largestFirst, hasBytes, rule{toTakers: toTakers, allows: func(t *topic, p *part, b int32, sign int64) bool {
			return g.direct(b, sign, p.size) && m.keepsSpread(t, b, sign) && m.replicas.settled(b, sign)
		}})
		e.pass(largestFirst, hasBytes, rule{toTakers: toTakers, allows: func(t *topic, p *part, b int32, sign int64) bool {
			return g.direct(b, sign, p.size) && m.keepsSpread(t, b, sign) && worthwhile(t, p, b, sign)
		}})
		e.pass(largestFirst, hasBytes, rule{toTakers: toTakers, allows: func(t *topic, p *part, b int32, sign int64) bool {
			return g.direct(b, sign, p.size) && worthwhile(t, p, b, sign)
		}})
	}
	if e = m.newEffort(g, ReasonBytes); e == nil {
		return
	}
	e.pass(largestFirst, hasBytes, rule{toTakers: true, allows: worthwhile, pair: func(p *part, from, to int32) bool {
		return g.level(from, -p.size) >= g.level(to, p.size) && g.improves(from, to, p.size)
	}})
	e.pass(smallestFirst, hasBytes, rule{allows: worthwhile, pair: func(p *part, from, to int32) bool {
		return g.improves(from, to, p.size)
	}})
	m.swapBytes()
}

// fill gives the taking brokers a cross-section of the cluster: the same fraction of every topic
// and of every size of log. That evens out bytes, counts and topics with one set of copies. A taker
// takes a log when it has fallen behind the sweep, in bytes or in its share of the topic. A source
// gives one unless it is ahead of the sweep.
func (e *effort) fill() {
	if len(e.takers) == 0 {
		return
	}
	var total, swept float64
	for i := range e.parts {
		if p := &e.parts[i]; p.movable {
			total += float64(p.size)
		}
	}
	g := e.gauge
	start := make([]float64, len(e.brokers))
	for b := range start {
		start[b] = g.excess(int32(b))
	}
	var progress, inTopic float64
	var current *topic
	var visited int
	// lag is how many bytes a broker has yet to shed, or if negative to take, to keep pace.
	lag := func(b int32) float64 { return g.excess(b) - start[b]*(1-progress) }
	paced := rule{toTakers: true, allows: func(t *topic, p *part, b int32, sign int64) bool {
		if sign > 0 && -lag(b) < float64(p.size)/2 && float64(e.inTopic[b])+1 > e.topicShare(t, b)*inTopic {
			return false
		}
		if sign < 0 && lag(b) < float64(p.size)/2-g.aim(b)/4 {
			return false
		}
		return g.direct(b, sign, p.size) && e.keepsSpread(t, b, sign)
	}}
	e.sweep(largestFirst, func(p *part) bool { return p.size > 0 && len(e.takers) > 0 }, func(t *topic, p *part) {
		if t != current {
			current, visited = t, 0
		}
		swept, visited = swept+float64(p.size), visited+1
		progress = swept / total
		inTopic = float64(visited) / float64(t.end-t.first)
		for e.step(t, p, paced) {
		}
	})
}

// evenReplicas brings the brokers' replica counts to their shares, with the smallest logs that do it.
func (m *model) evenReplicas() {
	e := m.newEffort(&m.replicas, ReasonReplicas)
	if e == nil {
		return
	}
	g := e.gauge
	smaller := -1.0
	for _, fraction := range []float64{1.0 / 256, 1.0 / 32, 1.0 / 16, 1.0 / 8, 1.0 / 4, 1.0 / 2, 1, math.Inf(1)} {
		limit := fraction * m.meanSize
		small := func(p *part) bool { return smaller < float64(p.size) && float64(p.size) <= limit }
		for _, choosy := range []bool{true, false} {
			e.pass(smallestFirst, small, rule{allows: func(t *topic, p *part, b int32, sign int64) bool {
				return g.direct(b, sign, 1) && m.sparesBytes(b, sign*p.size) && (!choosy || m.keepsSpread(t, b, sign))
			}})
		}
		smaller = limit
	}
}

// sparesBytes says whether a less important goal may add delta to a broker's bytes.
func (m *model) sparesBytes(b int32, delta int64) bool {
	return m.Goals&GoalBytes == 0 || m.bytes.settled(b, delta)
}

// swapLimit is the number of replicas above which a broker takes no part in swaps. With so many, some
// are small enough to move alone.
const swapLimit = 200

// position is a slot of a partition.
type position struct {
	part *part
	slot int
}

func (m *model) at(p position) slot { return m.slotsOf(p.part)[p.slot] }

// swapBytes exchanges a larger log for a smaller one where every single log is too large to move.
func (m *model) swapBytes() {
	e := m.newEffort(&m.bytes, ReasonBytes)
	if e == nil {
		return
	}
	held := make([][]position, len(m.brokers))
	for i := range m.parts {
		p := &m.parts[i]
		for j, s := range m.slotsOf(p) {
			if p.movable && m.replicas.load[s.broker] <= swapLimit {
				held[s.broker] = append(held[s.broker], position{p, j})
			}
		}
	}
	slices.SortStableFunc(e.members, func(a, b int32) int { return cmp.Compare(m.bytes.penalty(b, 0), m.bytes.penalty(a, 0)) })
	for _, b := range e.members {
		for m.bytes.penalty(b, 0) > 0 && m.swapOnce(b, e.members, held) {
		}
	}
}

// swapOnce makes the swap of broker b that gains the most for each byte copied.
func (m *model) swapOnce(b int32, others []int32, held [][]position) bool {
	g := &m.bytes
	var bestLarge, bestSmall *position
	var best float64
	for _, other := range others {
		from, to := b, other
		if g.excess(b) < 0 {
			from, to = other, b
		}
		if g.level(from, 0) <= g.level(to, 0) {
			continue
		}
		least := int64(min(g.aim(from), g.aim(to)) / 2)
		for i := range held[from] {
			large := &held[from][i]
			if large.part.size <= least || !m.mayMove(large.part, large.slot, to) {
				continue
			}
			for j := range held[to] {
				small := &held[to][j]
				net := large.part.size - small.part.size
				if net <= least || !g.improves(from, to, net) || !m.mayMove(small.part, small.slot, from) {
					continue
				}
				cost := max(0, m.copyCost(large.part, from, to)+m.copyCost(small.part, to, from))
				if worth := g.gain(from, to, net) / (float64(cost) + g.aim(b)); worth > best && m.canSwap(*large, *small) {
					best, bestLarge, bestSmall = worth, large, small
				}
			}
		}
	}
	if bestLarge == nil {
		return false
	}
	m.swap(*bestLarge, *bestSmall, ReasonBytes)
	*bestLarge, *bestSmall = *bestSmall, *bestLarge
	return true
}

// canSwap says whether each broker has room for the other's log while it still has its own.
func (m *model) canSwap(a, b position) bool {
	_, there := m.place(a.part, m.at(b).broker, m.at(a).dir)
	_, back := m.place(b.part, m.at(a).broker, m.at(b).dir)
	return there && back
}

// swap is for use outside a sweep.
func (m *model) swap(a, b position, why Reason) {
	there, _ := m.place(a.part, m.at(b).broker, m.at(a).dir)
	back, _ := m.place(b.part, m.at(a).broker, m.at(b).dir)
	m.move(a.part, a.slot, there, why)
	m.move(b.part, b.slot, back, why)
}
