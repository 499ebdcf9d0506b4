package assignor

import (
	"cmp"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
)

type (
	unit       = membership.Unit
	assignment = membership.Assignment
)

// Member is a member as an assignor sees it.
type Member struct {
	Topics   []string   // each once
	Matched  []string   // by its regular expression; may repeat Topics. Members share such a slice.
	Previous assignment // its last target, which may overlap with that of others
}

// Partitions lists the assignable partitions of a topic, ascending.
type Partitions func(topic string) assignment

// Work estimates the cost of an assignment. It stops counting above membership.InlineWork.
func Work(members []Member, c membership.Cluster) (work int) {
	seen := make(map[string]bool)
	for _, m := range members {
		for _, list := range [...][]string{m.Topics, m.Matched} {
			for _, name := range list {
				work++
				if !seen[name] {
					topic, _ := c.TopicByName(name)
					seen[name], work = true, work+int(topic.Partitions)
				}
				if work > membership.InlineWork {
					return work
				}
			}
		}
	}
	return work
}

// pool is units that the same members may get.
type pool struct {
	units   []unit
	members []int
}

// pools merges the topics that have the same subscribers. Pools with less choice come first.
func pools(members []Member, partitions Partitions) (all []*pool) {
	for _, a := range audiences(members) {
		p := &pool{members: a.members}
		for _, topic := range a.topics {
			for _, e := range partitions(topic) {
				p.units = append(p.units, e.Unit)
			}
		}
		all = append(all, p)
	}
	slices.SortStableFunc(all, func(a, b *pool) int { return cmp.Compare(len(a.members), len(b.members)) })
	return all
}

// Uniform gives each partition to one subscriber. With equal subscriptions the members' counts differ
// by at most one, and as few partitions move as that allows.
func Uniform(members []Member, partitions Partitions) []assignment {
	b := newBalancer(members)
	b.distribute(pools(members, partitions)...)
	return b.finish()
}

// balancer distributes pools so that the members' total loads are even.
type balancer struct {
	owner  map[unit]int // in the previous assignment
	load   []int
	result []assignment
}

func newBalancer(members []Member) *balancer {
	b := &balancer{owner: make(map[unit]int), load: make([]int, len(members)), result: make([]assignment, len(members))}
	for i, m := range members {
		for _, e := range m.Previous {
			b.owner[e.Unit] = i
		}
	}
	return b
}

// maxPasses bounds the work on overlapping subscriptions. One pool needs one pass.
const maxPasses = 16

func (b *balancer) distribute(pools ...*pool) {
	held, free := make([]map[int][]unit, len(pools)), make([][]unit, len(pools))
	for i, p := range pools {
		held[i], free[i] = b.keep(p)
	}
	for i, p := range pools {
		least := b.queue(p.members, 1)
		for _, u := range free[i] {
			b.give(held[i], least, u)
		}
	}
	for pass, moved := 0, true; moved && pass < maxPasses; pass++ {
		moved = false
		for i, p := range pools {
			moved = b.level(p, held[i]) || moved
		}
	}
	for _, byMember := range held {
		for m, units := range byMember {
			for _, u := range units {
				b.add(m, u)
			}
		}
	}
}

func (b *balancer) add(member int, u unit) {
	b.result[member] = append(b.result[member], membership.Entry{Unit: u})
}

// keep leaves units with their previous owners. Each owner's list alternates between topics, so
// that what it gives away from the end is not all of one topic.
func (b *balancer) keep(p *pool) (held map[int][]unit, free []unit) {
	held = make(map[int][]unit)
	for _, u := range p.units {
		m, owned := b.owner[u]
		if _, subscribed := slices.BinarySearch(p.members, m); owned && subscribed {
			held[m] = append(held[m], u)
			b.load[m]++
		} else {
			free = append(free, u)
		}
	}
	for _, units := range held {
		slices.SortFunc(units, func(x, y unit) int {
			return cmp.Or(cmp.Compare(x.Partition, y.Partition), strings.Compare(x.Key, y.Key))
		})
	}
	return held, free
}

func (b *balancer) give(held map[int][]unit, least queue, u unit) {
	m := least[0].member
	held[m] = append(held[m], u)
	b.load[m]++
	least.raiseFirst(1)
}

// level moves units from the most to the least loaded members until they differ by at most one.
func (b *balancer) level(p *pool, held map[int][]unit) (moved bool) {
	least, most := b.queue(p.members, 1), b.queue(p.members, -1)
	for -most[0].rank > least[0].rank+1 {
		from := most[0].member
		last := len(held[from]) - 1
		if last < 0 {
			most.raiseFirst(-most[0].rank) // its load is from other pools
			continue
		}
		b.give(held, least, held[from][last])
		held[from], moved = held[from][:last], true
		b.load[from]--
		most.raiseFirst(1)
	}
	return moved
}

func (b *balancer) finish() []assignment {
	for i, a := range b.result {
		b.result[i] = a.Sorted()
	}
	return b.result
}

// queue is a min-heap of members whose ranks only grow.
type queue []ranked

type ranked struct{ rank, member int }

func (r ranked) compare(s ranked) int { return cmp.Or(r.rank-s.rank, r.member-s.member) }

func (b *balancer) queue(members []int, sign int) queue {
	q := coordinator.ListField(members, func(m int) ranked { return ranked{sign * b.load[m], m} })
	slices.SortFunc(q, ranked.compare)
	return q
}

func (q queue) raiseFirst(by int) {
	q[0].rank += by
	for i, child := 0, 1; child < len(q); i, child = child, 2*child+1 {
		if child+1 < len(q) && q[child+1].compare(q[child]) < 0 {
			child++
		}
		if q[i].compare(q[child]) < 0 {
			return
		}
		q[i], q[child] = q[child], q[i]
	}
}

// Range gives each subscriber of a topic a contiguous range of its partitions, in the order of
// members. Topics with the same partition count and subscribers are therefore co-partitioned.
func Range(members []Member, partitions Partitions) []assignment {
	b := balancer{result: make([]assignment, len(members))}
	for _, a := range audiences(members) {
		for _, topic := range a.topics {
			rest := partitions(topic)
			for i := 0; len(rest) > 0; i++ {
				m, n := a.members[i], ceilDiv(len(rest), len(a.members)-i)
				b.result[m], rest = append(b.result[m], rest[:n]...), rest[n:]
			}
		}
	}
	return b.finish()
}

func ceilDiv(a, b int) int { return (a + b - 1) / b }
