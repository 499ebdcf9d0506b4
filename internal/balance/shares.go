package balance

import (
	"math"
	"slices"
)

// gauge compares one kind of load of each broker with the broker's share of it.
type gauge struct {
	load  []int64
	share []float64
	slack []float64 // how far load may be from share
}

func newGauge(brokers int) gauge {
	return gauge{make([]int64, brokers), make([]float64, brokers), make([]float64, brokers)}
}

// excess is negative for a broker below its share.
func (g *gauge) excess(b int32) float64 { return float64(g.load[b]) - g.share[b] }
func (g *gauge) over(b int32) bool      { return g.excess(b) > g.slack[b] }
func (g *gauge) under(b int32) bool     { return g.excess(b) < -g.slack[b] }

// level is the load relative to the share, after adding delta.
func (g *gauge) level(b int32, delta int64) float64 {
	return float64(g.load[b]+delta) / max(g.share[b], 1e-9)
}

// penalty is 0 within the slack, and grows with the square of the distance from it.
func (g *gauge) penalty(b int32, delta int64) float64 {
	beyond := max(0, math.Abs(g.excess(b)+float64(delta))-g.slack[b])
	return beyond * beyond / max(g.share[b], 1e-9)
}

// gain is how much the penalties fall if amount goes from one broker to another.
func (g *gauge) gain(from, to int32, amount int64) float64 {
	return (g.penalty(from, 0) - g.penalty(from, -amount)) + (g.penalty(to, 0) - g.penalty(to, amount))
}

// settled says whether the load after adding delta is within half the slack, or no further from the
// share than now. A count may always round either way.
func (g *gauge) settled(b int32, delta int64) bool {
	now := g.excess(b)
	after := math.Abs(now + float64(delta))
	return after <= math.Abs(now) || after <= g.aim(b)
}

// aim is the distance from its share at which a broker is even enough to stop.
func (g *gauge) aim(b int32) float64 {
	if half := g.slack[b] / 2; half > rounding { // faster than max, which looks for NaN
		return half
	}
	return rounding
}

// direct says whether a broker lacks amount (sign 1) or can spare it (sign -1). Moves between such
// brokers never have to be made up for, so together they copy no more than is necessary.
func (g *gauge) direct(b int32, sign, amount int64) bool {
	gap := -float64(sign) * g.excess(b)
	return gap > 0 && float64(amount) <= gap+g.aim(b)
}

// improves says whether moving amount brings the two nearer to their slack, on the whole. It leaves
// alone brokers that are alike, as they may all be if the shares cannot be reached.
func (g *gauge) improves(from, to int32, amount int64) bool {
	apart := g.level(from, 0)-g.level(to, 0) > min(g.slack[from]/max(g.share[from], 1e-9), g.slack[to]/max(g.share[to], 1e-9))
	return apart && g.gain(from, to, amount) > 1e-6*(g.penalty(from, 0)+g.penalty(to, 0))
}

// rounding is the slack that lets a count be the integer on either side of its share.
const rounding = 0.999

// setShares divides the members' bytes and replicas among them in proportion to capacity, as far as
// the racks allow: a rack of one broker among three racks holds a third of the replicas of factor
// 3, however large the other racks are. The shares do not depend on which members hold the replicas.
func (m *model) setShares() {
	bytes, counts := make([]float64, len(m.brokers)+1), make([]float64, len(m.brokers)+1) // by factor
	for i := range m.topics {
		t := &m.topics[i]
		t.replicas = 0
		for j := t.first; j < t.end; j++ {
			p := &m.parts[j]
			n := m.factorOnMembers(t, p)
			bytes[n], counts[n], t.replicas = bytes[n]+float64(p.size), counts[n]+1, t.replicas+int32(n)
		}
	}
	var allBytes, allReplicas float64
	for n := range bytes {
		allBytes, allReplicas = allBytes+float64(n)*bytes[n], allReplicas+float64(n)*counts[n]
	}
	m.meanSize = max(1, allBytes/max(1, allReplicas))
	space := m.space()
	m.divide(bytes, m.bytes.share, func(b int) float64 { return space[b] })
	m.divide(counts, m.replicas.share, func(b int) float64 { return space[b] / m.meanSize })
	for b := range m.brokers {
		m.bytes.slack[b] = max(m.Tolerance*m.bytes.share[b], float64(m.MinBytes))
		m.replicas.slack[b] = max(m.Tolerance*m.replicas.share[b], rounding)
		m.brokers[b].fraction = m.replicas.share[b] / max(1, allReplicas)
	}
}

// space returns the bytes of logs that each broker's volumes can hold beside their other files. It
// is infinite for a broker that shares a volume, where moves between the tenants change nothing.
func (m *model) space() []float64 {
	const nobody, several = -1, -2
	owner, logs := slices.Repeat([]int32{nobody}, len(m.volumes)), make([]int64, len(m.volumes))
	for _, d := range m.dirs {
		if d.Offline {
			continue
		}
		if logs[d.volume] += d.bytes; owner[d.volume] == nobody {
			owner[d.volume] = d.broker
		} else if owner[d.volume] != d.broker {
			owner[d.volume] = several
		}
	}
	space := make([]float64, len(m.brokers))
	for i, v := range m.volumes {
		if owner[i] >= 0 {
			space[owner[i]] += float64(max(0, v.comfort-(v.used-logs[i])))
		}
	}
	for b := range m.brokers {
		dirs := m.dirsOf(int32(b))
		unbounded := func(d dir) bool {
			return !d.Offline && (owner[d.volume] == several || m.volumes[d.volume].capacity == 0)
		}
		if len(dirs) == 0 || slices.ContainsFunc(dirs, unbounded) {
			space[b] = math.Inf(1)
		}
	}
	return space
}

// cramped returns the members whose share is bounded by their space, and the empty ones that have no
// room for even the smallest log.
func (m *model) cramped() (ids []int32) {
	var smallest *part
	for i := range m.parts {
		if p := &m.parts[i]; p.movable && p.size > 0 && (smallest == nil || p.size < smallest.size) {
			smallest = p
		}
	}
	if smallest == nil {
		return nil
	}
	m.pursue(GoalBytes, func() {
		for b, space := range m.space() {
			_, fits := m.place(smallest, int32(b), m.slotsOf(smallest)[0].dir)
			if m.brokers[b].member && (m.bytes.share[b] >= space || m.bytes.load[b] == 0 && !fits) {
				ids = append(ids, m.brokers[b].ID)
			}
		}
	})
	return ids
}

// factorOnMembers is the number of p's replicas that the members hold once the plan is done.
func (m *model) factorOnMembers(t *topic, p *part) int {
	n := int(p.count)
	if t.Factor > 0 && p.blocked == 0 {
		n = m.room(t)
	}
	for _, s := range m.slotsOf(p) {
		if b := &m.brokers[s.broker]; s.lost || !b.member && (!b.Drain || p.blocked != 0) {
			n--
		}
	}
	return min(max(n, 0), len(m.brokers))
}

// divide fills share. amounts[n] sums the partitions that have n replicas, and space bounds a broker.
func (m *model) divide(amounts, share []float64, space func(b int) float64) {
	members, racks := make([]int, m.racks), make([]bucket, m.racks)
	for _, b := range m.brokers {
		if b.member {
			members[b.rack]++
			racks[b.rack].weight += b.weight
		}
	}
	var total, once float64 // a broker holds at most one replica of each partition
	for n, amount := range amounts {
		if n == 0 || amount == 0 {
			continue
		}
		total, once = total+float64(n)*amount, once+amount
		least, most := rackBounds(members, n)
		for r := range racks {
			racks[r].least += float64(least[r]) * amount
			racks[r].most += float64(most[r]) * amount
		}
	}
	inRack, rackSpace := make([][]bucket, m.racks), make([]float64, m.racks)
	for i, b := range m.brokers {
		if b.member {
			most := min(once, space(i))
			inRack[b.rack], rackSpace[b.rack] = append(inRack[b.rack],
				bucket{weight: b.weight, most: most}), rackSpace[b.rack]+most
		}
	}
	for r := range racks {
		racks[r].most = min(racks[r].most, rackSpace[r])
	}
	pour(total, racks)
	for r := range racks {
		pour(racks[r].amount, inRack[r])
	}
	for i, b := range m.brokers {
		if b.member {
			share[i], inRack[b.rack] = inRack[b.rack][0].amount, inRack[b.rack][1:]
		}
	}
}

// rackBounds returns how many of n replicas each rack holds at least and at most, if they are
// spread as evenly as the racks' numbers of brokers allow.
func rackBounds(brokers []int, n int) (least, most []int) {
	least, most = make([]int, len(brokers)), make([]int, len(brokers))
	var sumLeast, sumMost int
	for depth := 1; depth <= n && sumMost < n; depth++ {
		sumLeast, sumMost = 0, 0
		for r, size := range brokers {
			least[r], most[r] = min(depth-1, size), min(depth, size)
			sumLeast, sumMost = sumLeast+least[r], sumMost+most[r]
		}
	}
	if sumMost <= n {
		return most, most
	}
	return least, most
}

type bucket struct{ weight, least, most, amount float64 }

// pour divides total among buckets in proportion to their weights, within their bounds.
func pour(total float64, buckets []bucket) {
	fill := func(level float64) (sum float64) {
		for i := range buckets {
			b := &buckets[i]
			b.amount = min(max(level*b.weight, b.least), b.most)
			sum += b.amount
		}
		return sum
	}
	var low, high float64
	for _, b := range buckets {
		if b.weight > 0 {
			high = max(high, b.most/b.weight)
		}
	}
	for range 100 {
		if mid := (low + high) / 2; fill(mid) < total {
			low = mid
		} else {
			high = mid
		}
	}
	fill(high)
}

// topicShare is how many replicas of t broker b should hold.
func (m *model) topicShare(t *topic, b int32) float64 {
	return float64(t.replicas) * m.brokers[b].fraction
}

// topicExcess is negative for a broker below its share of the topic that the sweep is in.
func (m *model) topicExcess(t *topic, b int32) float64 {
	return float64(m.inTopic[b]) - m.topicShare(t, b)
}
