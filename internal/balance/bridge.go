package balance

import "slices"

// bridgeLeaders is for leader counts that no reordering can even out, as when two groups of brokers
// share no partition. It gives a broker that leads too few a replica of a small log, and the lead.
func (m *model) bridgeLeaders() {
	l := newLeadership(m)
	if m.Goals&GoalReplicas == 0 || !slices.ContainsFunc(l.members, l.outside) {
		return
	}
	for _, limit := range []float64{m.meanSize / 8, m.meanSize} {
		m.sweep(smallestFirst, func(p *part) bool {
			return float64(p.size) <= limit && l.reorderable(p) && float64(l.leads[m.slots[p.first].broker]) > l.mean
		}, l.bridge)
	}
}

// bridge makes the first such move of p that upsets no other goal.
func (l *leadership) bridge(t *topic, p *part) {
	allows := func(b int32, sign int64) bool {
		return l.brokers[b].member && l.replicas.settled(b, sign) && l.sparesBytes(b, sign*p.size) &&
			float64(sign)*l.topicExcess(t, b)+1 <= t.leastSlack()
	}
	slots := l.slotsOf(p)
	for _, b := range l.members {
		if float64(l.leads[b]) >= l.mean || !l.needed(slots[0].broker, b) || !allows(b, 1) {
			continue
		}
		for i, s := range slots {
			if !allows(s.broker, -1) || !l.mayMove(p, i, b) {
				continue
			}
			if to, ok := l.place(p, b, s.dir); ok {
				l.promote(p, i)
				l.leads[s.broker]--
				l.leads[b]++
				l.move(p, 0, to, ReasonLeaders)
				return
			}
		}
	}
}
