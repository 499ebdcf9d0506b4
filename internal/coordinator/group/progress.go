package group

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/duration"
)

// This file finds the groups whose offsets stand still. It does so only when somebody asks. A commit pays for it by
// updating its group's pace.

const (
	// stillAfterMs is how long an offset must at least have stood still. It is longer than the default session of a
	// member that has died.
	stillAfterMs = 60_000
	// handoverMs is how much longer it may stand still if the group has just rebalanced. After a restart of Kafka Streams,
	// the old member's session lasts for 45 s, and the new member first commits 30 s later.
	handoverMs = 120_000
	// maxPauseMs bounds the pause between two moves that a pace remembers. A longer one is taken for idleness.
	maxPauseMs = 30 * 60_000
	// minMoves is how many moves make a pace known, and minStarts how many starts make a loop of restarts.
	minMoves, minStarts = 2, 3
	// maxListed bounds the partitions and the clients that are listed for one group.
	maxListed = 8
	// MaxSuspects bounds the groups that Suspects returns.
	MaxSuspects = 50
)

// pace is how often the offsets of a group usually move. A job that commits every ten minutes is not stuck after five.
// Every group with offsets has a pace, so it takes only 16 bytes.
type pace struct {
	movedMs      int64  // when an offset last moved
	startSeconds uint32 // when the group last got a member after it was empty, in Unix time
	pauseTenths  uint16 // the longest recent pause between moves, in tenths of a second; each move shortens it by an eighth
	moves        uint8  // since the start, up to minMoves
}

func (p *pace) startMs() int64 { return 1000 * int64(p.startSeconds) }
func (p *pace) pauseMs() int64 { return 100 * int64(p.pauseTenths) }

func (p *pace) restart(nowMs int64) {
	p.startSeconds = uint32(nowMs / 1000)
	p.moves = 0
}

// move notes a commit that has changed an offset. Commits within one second are one move.
func (p *pace) move(nowMs int64) {
	if nowMs-p.movedMs < 1000 {
		return
	}
	if since := max(p.movedMs, p.startMs()); since > 0 {
		p.pauseTenths = max(p.pauseTenths-p.pauseTenths/8, uint16(min(max(nowMs-since, 0), maxPauseMs)/100))
	}
	p.movedMs = nowMs
	p.moves = min(p.moves+1, minMoves)
}

// Suspect is a group whose offsets stand still before the end of a partition, or whose members keep dropping out.
// Whether records really wait at such an offset is known only to the partition's leader.
type Suspect struct {
	condition.GroupProgress
	// Behind has the partitions whose offset is before their end, those with the most lag first.
	Behind []Behind
	// IsMoving is set if another of the group's offsets has moved within Patience. It is not set for a group that
	// restarts in a loop, which reads a little of its other partitions before each crash.
	IsMoving bool
	// Patience is the longest time for which this group's offsets usually stand still while it works.
	Patience time.Duration
}

// Behind is a partition with lag. IsOverdue is set if its offset has stood still for longer than the group's habits explain.
type Behind struct {
	condition.StuckPartition
	IsOverdue bool
}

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

// Suspects returns the worst suspects among the selected groups. It calls selected on the shards' queues.
func (s *Service) Suspects(ends Ends, selected func(id string) bool, done func([]Suspect)) {
	coordinator.Survey(s.runtime, func(sh *shard) (all []Suspect) {
		events, nowMs := sh.activity.byGroup(), sh.nowMs()
		for id, g := range sh.groups {
			suspect, isSuspect := sh.examine(g, events[hashOfName(id)], ends, nowMs)
			if isSuspect && selected(id) {
				all = append(all, suspect)
			}
			if len(all) == 2*MaxSuspects {
				all = worst(all)
			}
		}
		return worst(all)
	}, func(all []Suspect) { done(worst(all)) })
}

// Describe returns the same facts for one group, whether or not it is a suspect. It returns nothing for an unknown group.
func (s *Service) Describe(id string, ends Ends, done func([]Suspect)) {
	s.do("describe progress", id, func(sh *shard) {
		if sh.groups[id] == nil {
			done(nil)
			return
		}
		suspect, _ := sh.examine(sh.groups[id], sh.activity.byGroup()[hashOfName(id)], ends, sh.nowMs())
		done([]Suspect{suspect})
	}, func(error) { done(nil) })
}

// worst keeps the groups with dropouts, and then those with the most lag.
func worst(all []Suspect) []Suspect {
	lag := func(s Suspect) int64 {
		if len(s.Behind) == 0 {
			return 0
		}
		return s.Behind[0].lag()
	}
	slices.SortFunc(all, func(a, b Suspect) int {
		return cmp.Or(cmp.Compare(min(len(b.Dropouts), 1), min(len(a.Dropouts), 1)), cmp.Compare(lag(b), lag(a)), cmp.Compare(a.ID, b.ID))
	})
	return all[:min(len(all), MaxSuspects)]
}

func (b Behind) lag() int64 { return b.End - b.Offset }

// examine judges one group by its offsets and its events.
func (s *shard) examine(g anyGroup, events []event, ends Ends, nowMs int64) (suspect Suspect, isSuspect bool) {
	var startsMs []int64
	suspect.GroupProgress, startsMs = summarize(g.groupID(), events, nowMs)
	// A group that restarts in a loop is empty much of the time, and its offsets have stood still since the first start.
	isRestarting := suspect.Starts >= minStarts && nowMs-events[len(events)-1].atMs < stillAfterMs
	offsets := s.offsets.committed[g.groupID()]
	if offsets == nil || (g.isEmpty() && !isRestarting) {
		return suspect, suspect.Dropouts != nil
	}
	sinceMs := max(s.loadedMs, offsets.pace.startMs())
	patienceMs := max(stillAfterMs, 2*offsets.pace.pauseMs())
	if isRestarting {
		// A periodic job starts as often, but it leaves no record waiting through several of its runs.
		sinceMs = startsMs[0]
		patienceMs = max(patienceMs, nowMs-startsMs[len(startsMs)-minStarts])
	}
	suspect.Patience = duration.Millis(patienceMs)
	suspect.IsMoving = nowMs-offsets.pace.movedMs < patienceMs && !isRestarting
	// A member that has stopped committing may be busy with one batch for its max.poll.interval.ms. Until that has passed,
	// the group is worth a note if it has been faster so far, and nothing if its pace is unknown.
	maxPollMs, silentMs := int64(0), nowMs-max(offsets.lastCommitMs, sinceMs)
	if silentMs >= stillAfterMs/2 && !isRestarting {
		maxPollMs = int64(g.longestRebalanceTimeoutMs())
	}
	if silentMs < maxPollMs {
		suspect.MayBeBusyFor = duration.Millis(maxPollMs)
	}
	if offsets.pace.moves < minMoves {
		patienceMs = max(patienceMs, maxPollMs)
	}
	if nowMs-g.lastChangeMs() < stillAfterMs && !isRestarting {
		patienceMs += handoverMs
	}
	isRead := func(t *partitionOffsets) bool { return g.subscribedTo(t.topic) }
	if isRestarting { // such a group has no subscription much of the time, but its latest commits show what it reads
		isRead = func(t *partitionOffsets) bool {
			return slices.ContainsFunc(t.entries, func(e offsetEntry) bool { return offsets.lastCommitMs-e.commitTimeMs <= recentMs })
		}
	}
	still, moving := partitionsBehind(offsets, isRead, ends, sinceMs, nowMs)
	for i := range still {
		still[i].IsOverdue = still[i].Still >= duration.Millis(patienceMs)
	}
	suspect.Behind = append(still, moving...)
	return suspect, suspect.Dropouts != nil || still != nil
}

// partitionsBehind returns two lists of the partitions with the most lag, in the topics that the group reads: those whose
// offset stands still, and the others. The time before sinceMs does not count as standing still.
func partitionsBehind(offsets *topicOffsets, isRead func(*partitionOffsets) bool, ends Ends, sinceMs, nowMs int64) (still, moving []Behind) {
	for _, t := range offsets.topics {
		if !isRead(t) {
			continue
		}
		endsOfTopic := ends[t.topic]
		for i, e := range t.entries {
			if e.offset < 0 || e.offset >= endsOfTopic[e.partition] {
				continue
			}
			stillMs := nowMs - max(t.movedMs(i), sinceMs)
			b := Behind{StuckPartition: condition.StuckPartition{
				Topic: t.topic, Partition: e.partition, Offset: e.offset, End: endsOfTopic[e.partition], Still: duration.Millis(stillMs),
			}}
			if stillMs >= stillAfterMs {
				still = keepMostLag(still, b)
			} else {
				moving = keepMostLag(moving, b)
			}
		}
	}
	return still, moving
}

func keepMostLag(all []Behind, b Behind) []Behind {
	at, _ := slices.BinarySearchFunc(all, b, func(a, b Behind) int { return cmp.Compare(b.lag(), a.lag()) })
	if at == maxListed {
		return all
	}
	return slices.Insert(all[:min(len(all), maxListed-1)], at, b)
}
