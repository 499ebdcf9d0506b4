package balance

import (
	"cmp"
	"math"
	"slices"
)

// leadership evens out preferred leaders by reordering replicas, which copies nothing.
type leadership struct {
	*model
	members []int32
	leads   []int // by broker
	mean    float64
	// edges[from*len(brokers)+to] has the partitions that from leads and to follows. An entry goes
	// stale when the partition's leader changes.
	edges [][]int32
}

func newLeadership(m *model) *leadership {
	l := &leadership{model: m, leads: make([]int, len(m.brokers))}
	for i := range m.parts {
		if p := &m.parts[i]; p.count > 0 {
			l.leads[m.slots[p.first].broker]++
		}
	}
	for b := range int32(len(m.brokers)) {
		if m.brokers[b].member {
			l.members, l.mean = append(l.members, b), l.mean+float64(l.leads[b])
		}
	}
	l.mean /= max(1, float64(len(l.members)))
	return l
}

// evenLeaders does nothing while all leader counts are within the tolerance and no replica has moved.
// Otherwise it evens out each topic's leaders, and then all of them as far as the replicas allow.
func (m *model) evenLeaders() {
	l := newLeadership(m)
	first, uneven, before := !m.reordered, l.uneven(), m.changes
	m.reordered = true
	if !uneven && (!first || m.changes == 0) {
		return
	}
	inTopic := make([]int, len(m.brokers))
	l.eachTopic(inTopic, func(t *topic) {
		if uneven || slices.ContainsFunc(m.partsOf(t), func(p part) bool { return p.reason != 0 && p.reason < ReasonDirs }) {
			l.handOver(t, inTopic, func(from, to int32) bool { return float64(inTopic[from]-inTopic[to]) >= l.gap(t) })
		}
	})
	if !uneven && m.changes == before {
		return
	}
	l.eachTopic(inTopic, func(t *topic) {
		l.handOver(t, inTopic, func(from, to int32) bool {
			return inTopic[from] > inTopic[to] && l.leads[from]-l.leads[to] >= 2 &&
				float64(l.leads[from]) > l.mean && float64(l.leads[to]) < l.mean
		})
	})
	l.link()
	for l.augment() {
	}
}

// gap is the difference in a topic's leaders that is worth a leader change.
func (l *leadership) gap(t *topic) float64 {
	return max(2, l.Tolerance*float64(t.end-t.first)/float64(len(l.members)))
}

// eachTopic visits the topics, smallest first, with each broker's number of leaders in inTopic.
func (l *leadership) eachTopic(inTopic []int, visit func(*topic)) {
	for i := range slices.Backward(l.topics) {
		t := &l.topics[i]
		for _, p := range l.partsOf(t) {
			if p.count > 0 {
				inTopic[l.slots[p.first].broker]++
			}
		}
		visit(t)
		for _, p := range l.partsOf(t) {
			if p.count > 0 {
				inTopic[l.slots[p.first].broker] = 0
			}
		}
	}
}

// handOver gives each partition of t to the follower that accept allows and that leads the least.
func (l *leadership) handOver(t *topic, inTopic []int, accept func(from, to int32) bool) {
	for j := t.end - 1; j >= t.first; j-- {
		p := &l.parts[j]
		if !l.reorderable(p) {
			continue
		}
		slots, best := l.slotsOf(p), 0
		from := slots[0].broker
		for i := 1; i < len(slots); i++ {
			to, rival := slots[i].broker, slots[best].broker
			if l.brokers[to].member && accept(from, to) &&
				(best == 0 || cmp.Or(inTopic[to]-inTopic[rival], l.leads[to]-l.leads[rival]) < 0) {
				best = i
			}
		}
		if best > 0 {
			inTopic[from]--
			inTopic[slots[best].broker]++
			l.promote(p, best)
		}
	}
}

func (l *leadership) reorderable(p *part) bool {
	return p.movable && p.count > 1 && l.brokers[l.slots[p.first].broker].member
}

func (l *leadership) promote(p *part, i int) {
	slots := l.slotsOf(p)
	l.leads[slots[0].broker]--
	l.leads[slots[i].broker]++
	slots[0], slots[i] = slots[i], slots[0]
	l.changed(p, ReasonLeaders)
}

// uneven says whether a broker is outside the tolerance, and a chain of leader changes would help.
func (l *leadership) uneven() bool {
	if !slices.ContainsFunc(l.members, l.outside) {
		return false
	}
	l.link()
	return l.search(l.needed) != nil
}

func (l *leadership) slack() float64 { return max(l.Tolerance*l.mean, rounding) }

func (l *leadership) outside(b int32) bool { return math.Abs(float64(l.leads[b])-l.mean) > l.slack() }

// needed says whether one of two brokers is outside the tolerance, and a leadership should pass between them.
func (l *leadership) needed(from, to int32) bool {
	return float64(l.leads[from]-l.leads[to]) >= max(2, l.slack()) && (l.outside(from) || l.outside(to))
}

func (l *leadership) link() {
	l.edges = make([][]int32, len(l.brokers)*len(l.brokers))
	for i := range l.parts {
		if l.reorderable(&l.parts[i]) {
			l.addEdges(int32(i))
		}
	}
}

func (l *leadership) addEdges(p int32) {
	slots := l.slotsOf(&l.parts[p])
	for _, s := range slots[1:] {
		if l.brokers[s.broker].member {
			e := &l.edges[int(slots[0].broker)*len(l.brokers)+int(s.broker)]
			*e = append(*e, p)
		}
	}
}

// edge returns a partition that from can hand over to to, or -1.
func (l *leadership) edge(from, to int32) int32 {
	e := &l.edges[int(from)*len(l.brokers)+int(to)]
	for ; len(*e) > 0; *e = (*e)[:len(*e)-1] {
		if p := (*e)[len(*e)-1]; l.slots[l.parts[p].first].broker == from {
			return p
		}
	}
	return -1
}

// search returns a shortest chain of brokers, last first, along which leaderships can pass from a
// broker with many to one that accept allows. What the busiest broker reaches, no other need try.
func (l *leadership) search(accept func(from, to int32) bool) []int32 {
	const unseen = -1
	previous := slices.Repeat([]int32{unseen}, len(l.brokers))
	slices.SortFunc(l.members, func(a, b int32) int { return cmp.Or(l.leads[b]-l.leads[a], int(a-b)) })
	for _, source := range l.members {
		if previous[source] != unseen {
			continue
		}
		previous[source] = source
		best := int32(unseen)
		for queue := []int32{source}; len(queue) > 0 && (best == unseen || float64(l.leads[best]) >= l.mean); queue = queue[1:] {
			for _, b := range l.members {
				if previous[b] != unseen || l.edge(queue[0], b) < 0 {
					continue
				}
				previous[b], queue = queue[0], append(queue, b)
				if accept(source, b) && (best == unseen || l.leads[b] < l.leads[best]) {
					best = b
				}
			}
		}
		if best != unseen {
			chain := []int32{best}
			for b := best; b != source; b = previous[b] {
				chain = append(chain, previous[b])
			}
			return chain
		}
	}
	return nil
}

// augment passes leaderships along one chain, and returns false if there is none that helps.
func (l *leadership) augment() bool {
	chain := l.search(func(from, to int32) bool { return l.leads[from]-l.leads[to] >= 2 })
	if chain == nil {
		return false
	}
	sink, source := chain[0], chain[len(chain)-1]
	for range max(1, int(min(float64(l.leads[source])-l.mean, l.mean-float64(l.leads[sink])))) {
		for i := range chain[1:] {
			if l.edge(chain[i+1], chain[i]) < 0 {
				return true
			}
		}
		for i, to := range chain[:len(chain)-1] {
			at := l.edge(chain[i+1], to)
			p := &l.parts[at]
			l.promote(p, slices.IndexFunc(l.slotsOf(p), func(s slot) bool { return s.broker == to }))
			l.addEdges(at)
		}
	}
	return true
}
