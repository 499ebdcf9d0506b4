package balance

import "math"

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
	allBytes, allReplicas := m.divide(bytes, m.bytes.share), m.divide(counts, m.replicas.share)
	m.meanSize = max(1, allBytes/max(1, allReplicas))
	for b := range m.brokers {
		m.bytes.slack[b] = max(m.Tolerance*m.bytes.share[b], float64(m.MinBytes))
		m.replicas.slack[b] = max(m.Tolerance*m.replicas.share[b], 0.999) // a count rounds either way
		m.brokers[b].fraction = m.replicas.share[b] / max(1, allReplicas)
	}
}

// factorOnMembers is the number of p's replicas that the members hold once the plan is done.
func (m *model) factorOnMembers(t *topic, p *part) int {
	n := int(p.count)
	if t.Factor > 0 && p.blocked == 0 {
		n = m.room(t)
	}
	for _, s := range m.slotsOf(p) {
		if b := &m.brokers[s.broker]; !b.member && (!b.Drain || p.blocked != 0) {
			n--
		}
	}
	return min(max(n, 0), len(m.brokers))
}

// divide fills share and returns the total. amounts[n] sums the partitions that have n replicas.
func (m *model) divide(amounts, share []float64) (total float64) {
	members, racks := make([]int, m.racks), make([]bucket, m.racks)
	for _, b := range m.brokers {
		if b.member {
			members[b.rack]++
			racks[b.rack].weight += b.weight
		}
	}
	var once float64 // a broker holds at most one replica of each partition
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
	pour(total, racks)
	inRack := make([][]bucket, m.racks)
	for _, b := range m.brokers {
		if b.member {
			inRack[b.rack] = append(inRack[b.rack], bucket{weight: b.weight, most: once})
		}
	}
	for r := range racks {
		pour(racks[r].amount, inRack[r])
	}
	for i, b := range m.brokers {
		if b.member {
			share[i], inRack[b.rack] = inRack[b.rack][0].amount, inRack[b.rack][1:]
		}
	}
	return total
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
