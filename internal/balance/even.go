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

// pass sweeps the partitions that wanted selects. From each it makes the best of the moves that accept
// allows, from a giving broker or to a taking one, until there is none.
func (e *effort) pass(order direction, wanted func(*part) bool, accept func(t *topic, p *part, from, to int32) bool) {
	if e.active == 0 {
		return
	}
	e.sweep(order, func(p *part) bool {
		return e.active > 0 && wanted(p) &&
			(len(e.takers) > 0 || slices.ContainsFunc(e.slotsOf(p), func(s slot) bool { return e.giving[s.broker] }))
	}, func(t *topic, p *part) {
		for e.step(t, p, accept) {
		}
	})
}

func (e *effort) step(t *topic, p *part, accept func(t *topic, p *part, from, to int32) bool) bool {
	best, bestCost, bestTo := -1, math.Inf(1), slot{}
	for i, s := range e.slotsOf(p) {
		targets := e.takers
		if e.giving[s.broker] {
			targets = e.members
		} else if !e.brokers[s.broker].member {
			continue
		}
		for _, b := range targets {
			if !accept(t, p, s.broker, b) || !e.mayMove(p, i, b) {
				continue
			}
			if cost := e.moveCost(t, p, s, b); cost < bestCost {
				if to, ok := e.place(p, b, s.dir); ok {
					best, bestCost, bestTo = i, cost, to
				}
			}
		}
	}
	if best < 0 {
		return false
	}
	from := e.slotsOf(p)[best].broker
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

func (m *model) moveCost(t *topic, p *part, from slot, to int32) float64 {
	return m.cost(t, p, to, 1) - m.cost(t, p, from.broker, -1)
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

// keepsSpread says whether a move leaves both brokers within rounding of their share of the topic,
// or no further from it than they are.
func (m *model) keepsSpread(t *topic, from, to int32) bool {
	return m.topicExcess(t, from)-1 >= -rounding && m.topicExcess(t, to)+1 <= rounding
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
	worthwhile := func(p *part, from, to int32) bool {
		return float64(p.size) >= m.meanSize/8 || m.replicas.harmless(from, to, 1)
	}
	e.fill()
	for _, both := range []bool{true, false} {
		direct := func(p *part, from, to int32) bool {
			return (!both || e.taking[to]) && g.direct(from, to, p.size)
		}
		if both && len(e.takers) == 0 {
			continue
		}
		e.pass(largestFirst, hasBytes, func(t *topic, p *part, from, to int32) bool {
			return direct(p, from, to) && m.keepsSpread(t, from, to) && m.replicas.harmless(from, to, 1)
		})
		e.pass(largestFirst, hasBytes, func(t *topic, p *part, from, to int32) bool {
			return direct(p, from, to) && m.keepsSpread(t, from, to) && worthwhile(p, from, to)
		})
		e.pass(largestFirst, hasBytes, func(_ *topic, p *part, from, to int32) bool {
			return direct(p, from, to) && worthwhile(p, from, to)
		})
	}
	if e = m.newEffort(g, ReasonBytes); e == nil {
		return
	}
	e.pass(largestFirst, hasBytes, func(_ *topic, p *part, from, to int32) bool {
		return e.taking[to] && g.level(from, -p.size) >= g.level(to, p.size) && g.improves(from, to, p.size) && worthwhile(p, from, to)
	})
	e.pass(smallestFirst, hasBytes, func(_ *topic, p *part, from, to int32) bool {
		return g.improves(from, to, p.size) && worthwhile(p, from, to)
	})
	m.swapBytes()
}

// fill gives the taking brokers a cross-section of the cluster: the same fraction of every topic
// and of every size of log. That evens out bytes, counts and topics with one set of copies. A taker
// takes a log when it has fallen behind the sweep, in bytes or in its share of the topic.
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
	accept := func(t *topic, p *part, from, to int32) bool {
		size := float64(p.size)
		if !e.taking[to] || -lag(to) < size/2 && float64(e.inTopic[to])+1 > e.topicShare(t, to)*inTopic {
			return false
		}
		return start[from] > 0 && g.direct(from, to, p.size) && e.keepsSpread(t, from, to)
	}
	e.sweep(largestFirst, func(p *part) bool { return p.size > 0 && len(e.takers) > 0 }, func(t *topic, p *part) {
		if t != current {
			current, visited = t, 0
		}
		swept, visited = swept+float64(p.size), visited+1
		progress = swept / total
		inTopic = float64(visited) / float64(t.end-t.first)
		for e.step(t, p, accept) {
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
	for _, limit := range []float64{m.meanSize / 256, m.meanSize / 16, m.meanSize / 2, math.Inf(1)} {
		small := func(p *part) bool { return float64(p.size) <= limit }
		for _, choosy := range []bool{true, false} {
			e.pass(smallestFirst, small, func(t *topic, p *part, from, to int32) bool {
				return g.direct(from, to, 1) && m.sparesBytes(from, to, p.size) && (!choosy || m.keepsSpread(t, from, to))
			})
		}
	}
}

func (m *model) sparesBytes(from, to int32, size int64) bool {
	return m.Goals&GoalBytes == 0 || m.bytes.harmless(from, to, size)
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
