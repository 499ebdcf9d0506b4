package group

import (
	"cmp"
	"maps"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/duration"
)

// This file chooses the groups and partitions for which the age of the oldest unread record is worth a read of the log.
// It does so only when somebody asks.

const (
	// stoppedMs is how long a group without members is still looked at, after its last member or its last commit.
	stoppedMs = 24 * 3_600_000
	// Such a group counts as reading the topics for which it has committed within latelyMs of its last commit.
	latelyMs = 15 * 60_000
	// A survey takes this many groups, and this many partitions of each, by lag. It takes as many by the lag that stands still.
	groupsPerOrder, partitionsPerOrder = 25, 8
	stoppedGroupsPerOrder              = 10
)

// Ends has the high watermarks of partitions, by topic and partition.
type Ends map[string]map[int32]int64

// TopicsRead lists the topics for which a group has offsets, or with an empty id any group of this coordinator.
func (s *Service) TopicsRead(id string, done func([]string)) {
	coordinator.Survey(s.runtime, func(sh *shard) []string { return sh.offsets.topicsOf(id) }, func(topics []string) {
		slices.Sort(topics)
		done(slices.Compact(topics))
	})
}

func (o *offsets) topicsOf(id string) (topics []string) {
	if id == "" {
		return slices.Collect(maps.Keys(o.readersByTopic))
	}
	for _, t := range cmp.Or(o.committed[id], new(topicOffsets)).topics {
		topics = append(topics, t.topic)
	}
	return topics
}

// Candidates are the groups that may be behind. Their backlogs have no ages yet, because only the partitions' leaders
// know whether records wait at an offset.
type Candidates struct {
	Groups []condition.GroupProgress
	// The further groups with lag, with members and without.
	LeftOut, StoppedLeftOut int
}

// groupChoice chooses among the groups with members and among those without separately, so that a crowd of finished
// consumers cannot displace one that hangs.
type groupChoice[T comparable] struct {
	running, stopped shortlist[T]
}

func newGroupChoice[T comparable]() *groupChoice[T] {
	return &groupChoice[T]{shortlist[T]{perOrder: groupsPerOrder}, shortlist[T]{perOrder: stoppedGroupsPerOrder}}
}

func (c *groupChoice[T]) offer(r ranked[T], hasMembers bool) {
	if hasMembers {
		c.running.offer(r)
	} else {
		c.stopped.offer(r)
	}
}

func (c *groupChoice[T]) chosen() []ranked[T] {
	return append(c.running.chosen(), c.stopped.chosen()...)
}

// Candidates chooses among the visible groups that have lag, dropouts or a long wait. It calls isVisible on the shards' queues.
func (s *Service) Candidates(ends Ends, isVisible func(id string) bool, done func(Candidates)) {
	var running, stopped atomic.Int64
	coordinator.Survey(s.runtime, func(sh *shard) (all []ranked[*condition.GroupProgress]) {
		events, nowMs := sh.activity.byGroup(), sh.nowMs()
		choice := sh.shortlist(ends, isVisible, events, nowMs)
		running.Add(int64(choice.running.offered))
		stopped.Add(int64(choice.stopped.offered))
		for _, c := range choice.chosen() {
			p := sh.progressOf(sh.groups[c.item], events[hashOfName(c.item)], ends, nowMs)
			all = append(all, ranked[*condition.GroupProgress]{&p, c.lag, c.stillLag})
		}
		return all
	}, func(all []ranked[*condition.GroupProgress]) {
		choice := newGroupChoice[*condition.GroupProgress]()
		for _, c := range all {
			choice.offer(c, c.item.Members > 0)
		}
		result := Candidates{LeftOut: int(running.Load()), StoppedLeftOut: int(stopped.Load())}
		for _, c := range choice.chosen() {
			result.Groups = append(result.Groups, *c.item)
			if c.item.Members > 0 {
				result.LeftOut--
			} else {
				result.StoppedLeftOut--
			}
		}
		done(result)
	})
}

// Describe returns one group as a candidate, whatever its state. It returns none for an unknown group.
func (s *Service) Describe(id string, ends Ends, done func(Candidates)) {
	s.do("describe progress", id, func(sh *shard) {
		var result Candidates
		if g := sh.groups[id]; g != nil {
			result.Groups = append(result.Groups, sh.progressOf(g, sh.activity.byGroup()[hashOfName(id)], ends, sh.nowMs()))
		}
		done(result)
	}, func(error) { done(Candidates{}) })
}

// shortlist chooses among a shard's groups. It allocates nothing for a group without members.
func (s *shard) shortlist(ends Ends, isVisible func(id string) bool, events map[uint64][]event, nowMs int64) *groupChoice[string] {
	choice := newGroupChoice[string]()
	for id, g := range s.groups {
		c := ranked[string]{item: id}
		s.eachOffset(g, ends, nowMs, func(_ string, e offsetEntry, end, stillMs int64) {
			if e.offset < end {
				c.lag += end - e.offset
				c.stillLag += stillLag(end-e.offset, stillMs)
			}
		})
		if own := events[hashOfName(id)]; len(own) > minDropouts && summarize(id, own, nowMs).Dropouts != nil {
			c.lag = math.MaxInt64
		}
		if s.hasLongWait(g, nowMs) {
			c.lag = math.MaxInt64
		}
		if c.lag > 0 && isVisible(id) {
			choice.offer(c, g.memberCount() > 0)
		}
	}
	return choice
}

func (s *shard) progressOf(g anyGroup, events []event, ends Ends, nowMs int64) condition.GroupProgress {
	p := summarize(g.groupID(), events, nowMs)
	p.Members = g.memberCount()
	s.addWaits(&p, g, nowMs)
	list := shortlist[*condition.Backlog]{perOrder: partitionsPerOrder}
	isFirst := true
	members := sync.OnceValue(func() *memberProgress { return s.memberProgressOf(g, ends, nowMs) }) // few groups need it
	s.eachOffset(g, ends, nowMs, func(topic string, e offsetEntry, end, stillMs int64) {
		still := duration.Millis(stillMs)
		if isFirst || still < p.Still {
			p.Still = still
		}
		isFirst = false
		if e.offset < end {
			p.Lag += end - e.offset
			b := condition.Backlog{Topic: topic, Partition: e.partition, Offset: e.offset, End: end, Still: still}
			if still >= condition.BehindAfter {
				members().addOwner(&b)
			}
			list.offer(ranked[*condition.Backlog]{&b, end - e.offset, stillRank(b)})
		}
	})
	p.IsLagPartial = s.lacksEnd(g, ends)
	for _, c := range list.chosen() {
		p.Backlogs = append(p.Backlogs, *c.item)
	}
	return p
}

// lacksEnd reports whether a group has an offset in a partition that ends does not have.
func (s *shard) lacksEnd(g anyGroup, ends Ends) bool {
	offsets := s.offsets.committed[g.groupID()]
	if offsets == nil {
		return false
	}
	for _, t := range offsets.topics {
		for _, e := range t.entries {
			if _, isKnown := ends[t.topic][e.partition]; !isKnown && e.offset >= 0 {
				return true
			}
		}
	}
	return false
}

// eachOffset visits a group's offsets in the topics that it reads, and that ends has. A group without members or in a
// rebalance has no current subscription, so its latest commits show what it reads.
func (s *shard) eachOffset(g anyGroup, ends Ends, nowMs int64, visit func(topic string, e offsetEntry, end, stillMs int64)) {
	offsets := s.offsets.committed[g.groupID()]
	if offsets == nil || (g.isEmpty() && nowMs-max(g.lastChangeMs(), offsets.lastCommitMs) > stoppedMs) {
		return
	}
	isLate := func(e offsetEntry) bool { return offsets.lastCommitMs-e.commitTimeMs <= latelyMs }
	for _, t := range offsets.topics {
		endsOfTopic := ends[t.topic]
		isRead := (!g.isEmpty() && g.subscribedTo(t.topic)) || (g.stateName() != stable.String() && slices.ContainsFunc(t.entries, isLate))
		if endsOfTopic == nil || !isRead {
			continue
		}
		for i, e := range t.entries {
			if e.offset >= 0 {
				visit(t.topic, e, endsOfTopic[e.partition], max(nowMs-t.movedMs(i), 0))
			}
		}
	}
}

// ranked is a group or a partition with its lag, and the part of it whose offsets stand still.
type ranked[T comparable] struct {
	item          T
	lag, stillLag int64
}

func stillLag(lag, stillMs int64) int64 {
	if stillMs < condition.BehindAfter.Milliseconds() {
		return 0
	}
	return lag
}

// stillRank puts the partitions of a member that hangs before those whose owner moves other offsets, as in a replay.
func stillRank(b condition.Backlog) int64 {
	lag := stillLag(b.End-b.Offset, b.Still.Milliseconds())
	if b.OwnerStill >= condition.BehindAfter {
		return math.MaxInt64/2 + lag/2
	}
	return lag
}

// shortlist keeps the items with the most lag, and those with the most lag that stands still. A quiet topic's stuck consumer
// has less lag than a busy topic's sound one. It has stood still for less long than an idle group behind a transaction marker.
type shortlist[T comparable] struct {
	perOrder       int
	offered        int
	byLag, byStill []ranked[T]
}

func (l *shortlist[T]) offer(r ranked[T]) {
	l.offered++
	l.byLag = l.insert(l.byLag, r, func(r ranked[T]) int64 { return r.lag })
	l.byStill = l.insert(l.byStill, r, func(r ranked[T]) int64 { return r.stillLag })
}

func (l *shortlist[T]) insert(list []ranked[T], r ranked[T], score func(ranked[T]) int64) []ranked[T] {
	at := len(list)
	for at > 0 && score(list[at-1]) < score(r) {
		at--
	}
	if at == l.perOrder {
		return list
	}
	return slices.Insert(list[:min(len(list), l.perOrder-1)], at, r)
}

func (l *shortlist[T]) chosen() []ranked[T] {
	return append(slices.DeleteFunc(l.byStill, func(r ranked[T]) bool { return slices.Contains(l.byLag, r) }), l.byLag...)
}
