package balance

import (
	"math"
	"slices"
)

// This file has the moves that the hard rules force: drains, lost replicas, factors, racks and full volumes.

// comply drains brokers, replaces lost replicas and changes factors. It changes a partition completely or
// not at all, except that a lost replica which cannot be replaced does not hold up the rest.
func (m *model) comply() {
	draining := slices.ContainsFunc(m.brokers, func(b broker) bool { return b.Drain })
	for i := range m.topics {
		t := &m.topics[i]
		if !draining && !m.hasLost && t.Factor == 0 {
			continue
		}
		m.enter(t)
		for j := t.first; j < t.end; j++ {
			p := &m.parts[j]
			if p.hasLost && slices.ContainsFunc(m.slotsOf(p), func(s slot) bool { return s.lost }) {
				m.restoring = true
				p.unrestored = m.tryRebuild(t, p, m.factor(p))
				if m.restoring = false; p.unrestored == 0 {
					p.blocked = 0
				}
			}
			if want := m.factor(p); want != int(p.count) || m.drainingSlot(p) >= 0 {
				p.blocked = m.tryRebuild(t, p, want)
			}
		}
		m.leave(t)
	}
}

func (m *model) factor(p *part) int {
	if f := m.topics[p.topic].Factor; f > 0 {
		return f
	}
	return int(p.count)
}

func (m *model) drainingSlot(p *part) int {
	return slices.IndexFunc(m.slotsOf(p), func(s slot) bool { return m.brokers[s.broker].Drain || s.lost && m.restoring })
}

func (m *model) tryRebuild(t *topic, p *part, want int) Cause {
	switch in := m.inputOf(p); {
	case want > len(m.brokers):
		return TooFewBrokers
	case want < int(p.count) && want < t.MinISR:
		return BelowMinISR
	case in.Pinned:
		return Pinned
	case in.Leader == NoLeader:
		return Leaderless
	}
	before, slots, changes := *p, slices.Clone(m.slotsOf(p)), m.changes
	cause := m.rebuild(t, p, want)
	if cause == 0 && m.unlistables(p) > 0 {
		cause = Unlistable
	}
	if cause == 0 {
		p.tied = false
		p.movable = !slices.ContainsFunc(m.slotsOf(p), func(s slot) bool { return !m.inSync(p, s) })
		return 0
	}
	for _, s := range m.slotsOf(p) {
		m.occupy(s, p.size, -1)
	}
	*p, m.changes = before, changes
	for i, s := range slots {
		m.slotsOf(p)[i] = s
		m.occupy(s, p.size, 1)
	}
	p.movable, p.tied = false, false
	return cause
}

func (m *model) rebuild(t *topic, p *part, want int) Cause {
	racks := min(want, m.racksOf(p)+max(0, want-int(p.count)), max(m.racksOf(p), m.stayingRacks))
	for int(p.count) > want {
		m.drop(t, p)
	}
	cramped := false
	for i := m.drainingSlot(p); i >= 0 || int(p.count) < want; i = m.drainingSlot(p) {
		to, cause, second := m.bestTarget(t, p, i, math.MaxInt)
		switch cramped = cramped || second; {
		case cause != 0:
			return cause
		case i >= 0 && !m.brokers[m.slotsOf(p)[i].broker].Drain:
			m.move(p, i, to, ReasonRestore)
		case i >= 0:
			m.move(p, i, to, ReasonDrain)
		default:
			p.count++
			m.slotsOf(p)[p.count-1] = to
			m.occupy(to, p.size, 1)
			m.changed(p, ReasonFactor)
		}
	}
	for m.racksOf(p) < racks && m.spreadOverRacks(t, p) {
	}
	switch {
	case m.FewerRacks || m.racksOf(p) >= racks:
		return 0
	case cramped:
		return TooLittleSpace
	}
	return TooFewRacks
}

// racksOf counts the racks that p spans. A broker that is down and has no rack may have had any, so
// it does not count.
func (m *model) racksOf(p *part) (n int) {
	slots := m.slotsOf(p)
	for i, s := range slots {
		b := &m.brokers[s.broker]
		same := func(o slot) bool { return m.brokers[o.broker].rack == b.rack && m.brokers[o.broker].located() }
		if b.located() && !slices.ContainsFunc(slots[:i], same) {
			n++
		}
	}
	return n
}

func (b *broker) located() bool { return b.Rack != "" || b.Health != Down }

// drop removes the replica that p misses least.
func (m *model) drop(t *topic, p *part) {
	slots, worst := m.slotsOf(p), 0
	var worstRank []float64
	for i, s := range slots {
		b := &m.brokers[s.broker]
		rank := []float64{
			number(!m.inSync(p, s)), number(b.Drain || b.Unlistable), float64(m.inRack(p, s.broker, i)), number(!b.serving),
			number(i > 0), m.cost(t, p, s.broker, -1),
		}
		if i == 0 || slices.Compare(rank, worstRank) > 0 {
			worst, worstRank = i, rank
		}
	}
	m.occupy(slots[worst], p.size, -1)
	copy(slots[worst:], slots[worst+1:])
	p.count--
	m.changed(p, ReasonFactor)
}

func number(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// cost ranks brokers for a replica of p: the higher, the less the broker should have it. sign is 1
// for a broker that would get it and -1 for one that has it. The cost is the slope of the squared
// excesses, so bytes decide for a large log and counts for a small one.
func (m *model) cost(t *topic, p *part, b int32, sign float64) float64 {
	size := float64(p.size) / m.meanSize
	bytes := size * (m.bytes.excess(b)/m.meanSize + sign*size/2)
	scale := max(m.brokers[b].fraction*float64(len(m.brokers)), 1e-9)
	cost := (bytes + m.replicas.excess(b) + sign/2) / scale / (1 + size)
	// Being a whole replica off the topic's share outweighs any difference within the tolerance.
	spread := m.topicExcess(t, b) + sign/2
	return cost + spread*(1+m.replicas.slack[b])
}

// bestTarget finds the place for the replica in slot i of p, or for a further replica if i is -1. It
// takes a rack with the fewest other replicas, and with at most maxInRack. second says that a better
// rack lacked only space.
func (m *model) bestTarget(t *topic, p *part, i, maxInRack int) (best slot, cause Cause, second bool) {
	from := int32(UnknownDir)
	if i >= 0 {
		from = m.slotsOf(p)[i].dir
	}
	cause = TooFewBrokers
	bestCrowd, crampedCrowd, bestCost := maxInRack, math.MaxInt, math.Inf(1)
	for b := range int32(len(m.brokers)) {
		if !m.brokers[b].member || m.holds(p, b) {
			continue
		}
		crowd := m.inRack(p, b, i)
		if crowd > bestCrowd {
			continue
		}
		cost := m.cost(t, p, b, 1)
		if crowd == bestCrowd && cost >= bestCost {
			continue
		}
		if to, ok := m.place(p, b, from); ok {
			best, bestCrowd, bestCost, cause = to, crowd, cost, 0
		} else if crampedCrowd = min(crampedCrowd, crowd); cause != 0 {
			cause = TooLittleSpace
		}
	}
	return best, cause, crampedCrowd < bestCrowd
}

// repairRacks moves replicas out of racks that hold two more of a partition than another rack does.
func (m *model) repairRacks() {
	if m.racks < 2 {
		return
	}
	open := make([]int, m.racks)
	for _, b := range m.brokers {
		if b.member {
			open[b.rack]++
		}
	}
	held := make([]int, m.racks)
	crowded := func(p *part) bool {
		if p.tied {
			return false
		}
		most := 0
		for _, s := range m.slotsOf(p) {
			held[m.brokers[s.broker].rack]++
			most = max(most, held[m.brokers[s.broker].rack])
		}
		found := false
		for r := 0; most > 1 && r < m.racks && !found; r++ {
			found = open[r] > 0 && held[r]+2 <= most
		}
		for _, s := range m.slotsOf(p) {
			held[m.brokers[s.broker].rack] = 0
		}
		return found
	}
	m.sweep(largestFirst, crowded, func(t *topic, p *part) {
		for m.spreadOverRacks(t, p) {
		}
	})
}

// spreadOverRacks moves one replica of p to a rack with fewer, if there is one.
func (m *model) spreadOverRacks(t *topic, p *part) bool {
	worst, worstCrowd, worstCost := -1, 0, 0.0
	for i, s := range m.slotsOf(p) {
		crowd, cost := m.inRack(p, s.broker, i), m.cost(t, p, s.broker, -1)
		if crowd > worstCrowd || crowd == worstCrowd && cost > worstCost {
			worst, worstCrowd, worstCost = i, crowd, cost
		}
	}
	if worstCrowd == 0 {
		return false
	}
	to, cause, _ := m.bestTarget(t, p, worst, worstCrowd-1)
	if cause == 0 {
		m.move(p, worst, to, ReasonRacks)
	}
	return cause == 0
}

// relieve moves logs off the volumes that are fuller than MaxFill, until they are half the
// tolerance below it. It first takes logs that are no larger than what must go.
func (m *model) relieve() {
	aim, found := make([]int64, len(m.volumes)), false
	for i := range m.volumes {
		if aim[i] = math.MaxInt64; m.volumes[i].overfull() {
			aim[i], found = int64(float64(m.volumes[i].limit)*(1-min(m.Tolerance, 0.1)/2)), true
		}
	}
	if !found {
		return
	}
	pass := func(order direction, needed func(v *volume, aim, size int64) bool) {
		leaves := func(p *part, s slot) bool {
			if p.tied && (!m.brokers[s.broker].Unlistable || m.unlistables(p) > 1) {
				return false
			}
			return p.size > 0 && s.dir != UnknownDir && needed(m.volumeOf(s.dir), aim[m.dirs[s.dir].volume], p.size)
		}
		m.sweep(order, func(p *part) bool {
			return slices.ContainsFunc(m.slotsOf(p), func(s slot) bool { return leaves(p, s) })
		}, func(t *topic, p *part) {
			for i, s := range m.slotsOf(p) {
				if leaves(p, s) {
					m.evict(t, p, i)
				}
			}
		})
	}
	pass(largestFirst, func(v *volume, aim, size int64) bool { return v.overfull() && v.used-size >= aim })
	pass(smallestFirst, func(v *volume, aim, size int64) bool { return v.overfull() || v.used-size >= aim })
}

// evict moves a replica to another volume: of its broker if one has room, or else of another broker.
func (m *model) evict(t *topic, p *part, i int) {
	s := &m.slotsOf(p)[i]
	from := *s
	to, ok := m.place(p, from.broker, UnknownDir)
	if !ok || m.dirs[to.dir].volume == m.dirs[from.dir].volume {
		s.dir = UnknownDir // so that its own volume does not count as having room
		var cause Cause
		to, cause, _ = m.bestTarget(t, p, i, m.inRack(p, from.broker, i))
		*s, ok = from, cause == 0
	}
	if ok && (to.dir == UnknownDir || m.dirs[to.dir].volume != m.dirs[from.dir].volume) {
		m.move(p, i, to, ReasonSpace)
		m.tie(p)
	}
}
