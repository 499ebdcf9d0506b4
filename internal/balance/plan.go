package balance

import (
	"cmp"
	"slices"
	"strings"
)

// maxRounds bounds Plan. Every step lowers the penalty of its goal and raises none of a more
// important goal, so the rounds end by themselves, usually after four or five.
const maxRounds = 100

// Plan returns the moves that drain the brokers and change the factors that c asks for, and that
// reach the goals of o. A plan for the cluster that results has no moves.
//
// No move breaks a hard rule: a partition keeps its number of replicas unless the topic has a
// Factor, is spread over the racks no worse than before, and gets new replicas only in directories
// that are online, not cordoned and below MaxFill, on healthy brokers that are not draining. The
// goals leave alone a partition that is pinned, leaderless or has a replica out of sync.
// No new assignment lists an Unlistable broker.
func Plan(c *Cluster, o Options) *Result {
	m := newModel(c, o)
	r := &Result{Before: m.loads(func(p *part) int32 { return m.inputOf(p).Leader })}
	m.setShares()
	for round := range maxRounds {
		before := m.changes
		m.comply()
		m.pursue(GoalRacks, m.repairRacks)
		m.pursue(GoalSpace, m.relieve)
		if round == 0 || m.changes > before { // only these steps take replicas off brokers without a share
			m.setShares()
		}
		m.pursue(GoalBytes, m.evenBytes)
		m.pursue(GoalTopics, m.spreadTopics) // before the counts, which it mostly evens out too
		m.pursue(GoalReplicas, m.evenReplicas)
		if m.changes == before {
			m.pursue(GoalDirs, m.evenDirs)
		}
		if m.changes == before {
			m.pursue(GoalLeaders, m.evenLeaders)
		}
		if m.changes == before {
			m.pursue(GoalLeaders, m.bridgeLeaders)
		}
		if m.changes == before {
			break
		}
	}
	r.Moves, r.Cramped = m.moves(), m.cramped()
	r.Blocked = m.blocked(func(p *part) Cause { return p.blocked })
	r.Unrestored = m.blocked(func(p *part) Cause {
		if !p.hasLost || !slices.ContainsFunc(m.slotsOf(p), func(s slot) bool { return s.lost }) {
			return 0 // a lower factor may have dropped it
		}
		return p.unrestored
	})
	r.After = m.loads(m.leaderAfter)
	return r
}

func (m *model) pursue(goal Goals, step func()) {
	if m.Goals&goal != 0 {
		outer := m.evening
		m.evening = goal > GoalSpace
		step()
		m.evening = outer
	}
}

type direction bool

const (
	largestFirst  direction = false
	smallestFirst direction = true
)

// sweep calls visit, with inTopic filled, for each movable partition that wanted selects. The hard
// rules also see the tied ones.
func (m *model) sweep(order direction, wanted func(*part) bool, visit func(*topic, *part)) {
	var current *topic
	for i := range m.parts {
		if order == smallestFirst {
			i = len(m.parts) - 1 - i
		}
		p := &m.parts[i]
		if !p.movable && (!p.tied || m.evening) || !wanted(p) {
			continue
		}
		if t := &m.topics[p.topic]; t != current {
			if current != nil {
				m.leave(current)
			}
			current = t
			m.enter(t)
		}
		visit(current, p)
	}
	if current != nil {
		m.leave(current)
	}
}

// elects says whether the plan ends with a preferred election of p.
func (m *model) elects(p *part) bool {
	in := m.inputOf(p)
	if p.count == 0 || in.Pinned || in.Leader == NoLeader {
		return false
	}
	first := m.slotsOf(p)[0]
	b := &m.brokers[first.broker]
	if b.ID == in.Leader || !b.serving || !m.inSync(p, first) {
		return false
	}
	return m.Goals&GoalLeaders != 0 || b.ID != in.Replicas[0].Broker
}

func (m *model) leaderAfter(p *part) int32 {
	leader := m.inputOf(p).Leader
	if m.elects(p) {
		return m.brokers[m.slotsOf(p)[0].broker].ID
	}
	if p.reason == 0 || m.holds(p, m.byID[leader]) {
		return leader
	}
	for _, s := range m.slotsOf(p) {
		if m.inSync(p, s) {
			return m.brokers[s.broker].ID
		}
	}
	return NoLeader
}

func (m *model) loads(leader func(*part) int32) []Load {
	loads := make([]Load, len(m.brokers))
	for i, b := range m.brokers {
		loads[i] = Load{Broker: b.ID, Replicas: int(m.replicas.load[i]), Bytes: m.bytes.load[i], Capacity: b.capacity}
		for _, d := range m.dirsOf(int32(i)) {
			loads[i].DirBytes = append(loads[i].DirBytes, d.bytes)
		}
	}
	for i := range m.parts {
		if b, ok := m.byID[leader(&m.parts[i])]; ok {
			loads[b].Leaders++
		}
	}
	return loads
}

func (m *model) moves() (moves []Move) {
	changed := 0
	for i := range m.parts {
		if m.parts[i].reason != 0 {
			changed++
		}
	}
	moves = slices.Grow(moves, changed)
	for i := range m.parts {
		p := &m.parts[i]
		elect := m.elects(p)
		if p.reason == 0 && !elect {
			continue
		}
		in := m.inputOf(p)
		move := Move{
			Topic: m.topics[p.topic].Name, Partition: in.Index, Reason: p.reason, Elect: elect,
			Leader: in.Leader, Size: p.size, From: in.Replicas, To: m.replicasOf(p),
		}
		switch same := slices.Equal(move.From, move.To); {
		case same && !elect: // later steps undid the earlier ones
			continue
		case same:
			move.Reason = ReasonElection
		case move.Copies() == 0 && len(move.From) == len(move.To):
			move.Reason = ReasonLeaders
		}
		moves = append(moves, move)
	}
	slices.SortFunc(moves, func(a, b Move) int {
		if a.Reason != b.Reason {
			return cmp.Compare(a.Reason, b.Reason)
		}
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return moves
}

func (m *model) replicasOf(p *part) []Replica {
	from, to := m.inputOf(p).Replicas, make([]Replica, p.count)
	for i, s := range m.slotsOf(p) {
		b := &m.brokers[s.broker]
		to[i] = Replica{Broker: b.ID, Dir: UnknownDir}
		j := find(from, b.ID)
		if j >= 0 {
			to[i] = from[j] // another directory does not bring it into sync
		}
		if (j < 0 || m.slotOf(from[j]) != s) && s.dir != UnknownDir {
			to[i].Dir = int16(s.dir - b.firstDir)
		}
	}
	return to
}

func (m *model) blocked(cause func(*part) Cause) (blocked []Blocked) {
	for i := range m.parts {
		if p := &m.parts[i]; cause(p) != 0 {
			blocked = append(blocked, Blocked{m.topics[p.topic].Name, m.inputOf(p).Index, cause(p), m.factor(p), p.size})
		}
	}
	slices.SortFunc(blocked, func(a, b Blocked) int {
		return cmp.Or(strings.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	return blocked
}
