package assignor

import (
	"cmp"
	"slices"
	"strings"
)

// Shared assigns partitions to the members of a share group, so that equal traffic on the partitions can load
// all subscribers equally. Three members on seven partitions get two partitions each, and all get the seventh.
// Of seven members on three partitions, each partition gets two, and the seventh member gets all partitions.
//
// Only the remainder overlaps, because some clients wait at each broker that has no records for them. It is
// shared symmetrically, because a member takes turns among its partitions: it cannot give one of them just a tenth
// of its time. Within these rules, members keep their partitions.
func Shared(members []Member, partitions Partitions) []assignment {
	b := balancer{result: make([]assignment, len(members))}
	for _, p := range pools(members, partitions) {
		if len(p.units) == 0 {
			continue
		}
		interleaveTopics(p.units)
		s := b.newSharing(p, members)
		s.shareRemainder(s.divide())
	}
	return b.finish()
}

// interleaveTopics spreads each topic's partitions evenly over the list, so that any stretch of the list
// has a part of each topic.
func interleaveTopics(units []unit) {
	counts := make(map[string]int64)
	for _, u := range units {
		counts[u.Key]++
	}
	slices.SortFunc(units, func(x, y unit) int {
		return cmp.Or(cmp.Compare(int64(2*x.Partition+1)*counts[y.Key], int64(2*y.Partition+1)*counts[x.Key]), strings.Compare(x.Key, y.Key))
	})
}

// sharing pairs the partitions of a pool with its members. The rules are the same whichever side has more, so
// it calls the sides the few and the many, and numbers each from 0.
type sharing struct {
	few      int
	previous [][]int // for each of the many, those of the few with which it was paired, ascending
	pair     func(ofFew, ofMany int)
}

func (b *balancer) newSharing(p *pool, members []Member) *sharing {
	numbers := make(map[unit]int, len(p.units))
	for i, u := range p.units {
		numbers[u] = i
	}
	byUnit, byMember := make([][]int, len(p.units)), make([][]int, len(p.members))
	for m, member := range p.members {
		for _, e := range members[member].Previous {
			if u, ok := numbers[e.Unit]; ok {
				byUnit[u], byMember[m] = append(byUnit[u], m), append(byMember[m], u)
			}
		}
		slices.Sort(byMember[m])
	}
	if len(p.units) >= len(p.members) {
		return &sharing{len(p.members), byUnit, func(m, u int) { b.add(p.members[m], p.units[u]) }}
	}
	return &sharing{len(p.units), byMember, func(u, m int) { b.add(p.members[m], p.units[u]) }}
}

// divide gives each of the few an equal number of the many to itself, and returns the remainder. Those of the many
// that had the fewest partners are the first to keep one.
func (s *sharing) divide() (remainder []int) {
	room := slices.Repeat([]int{len(s.previous) / s.few}, s.few)
	order := make([]int, len(s.previous))
	for i := range order {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(len(s.previous[a]), len(s.previous[b])) })
	for _, one := range order {
		i := slices.IndexFunc(s.previous[one], func(partner int) bool { return room[partner] > 0 })
		if i < 0 {
			remainder = append(remainder, one)
			continue
		}
		s.pair(s.previous[one][i], one)
		room[s.previous[one][i]]--
	}
	for partner, n := range room {
		for _, one := range remainder[:n] {
			s.pair(partner, one)
		}
		remainder = remainder[n:]
	}
	return remainder
}

// maxBlock bounds how many of the remainder one block has. Without it, 200 members on 399 partitions would
// each get 200 partitions. The loads that smaller blocks allow differ by a few percent.
const maxBlock = 32

// shareRemainder splits the remainder and the few into as many equal blocks as it can, and pairs all within a block.
func (s *sharing) shareRemainder(remainder []int) {
	if len(remainder) == 0 {
		return
	}
	blocks := max(gcd(len(remainder), s.few), ceilDiv(len(remainder), maxBlock))
	slices.SortStableFunc(remainder, func(a, b int) int { return slices.Compare(s.previous[a], s.previous[b]) })
	part := func(block int) []int { return remainder[block*len(remainder)/blocks : (block+1)*len(remainder)/blocks] }
	room, isPlaced := make([]int, blocks), make([]bool, s.few)
	place := func(partner, block int) {
		if isPlaced[partner] || room[block] == 0 {
			return
		}
		isPlaced[partner] = true
		room[block]--
		for _, one := range part(block) {
			s.pair(partner, one)
		}
	}
	for block, before := 0, 0; block < blocks; block++ {
		through := before + len(part(block))
		room[block] = through*s.few/len(remainder) - before*s.few/len(remainder)
		before = through
		for _, one := range part(block) {
			for _, partner := range s.previous[one] {
				place(partner, block)
			}
		}
	}
	for block := range blocks {
		for partner := range s.few {
			place(partner, block)
		}
	}
}

func gcd(a, b int) int {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}
