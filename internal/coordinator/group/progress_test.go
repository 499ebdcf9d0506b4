package group

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/condition"
)

func TestARepeatedCommitDoesNotMoveAnOffset(t *testing.T) {
	var offsets topicOffsets
	commit := func(partition int32, to, atMs int64) {
		offsets.put("t", partition, offset{offset: to, commitTimeMs: atMs, expireTimeMs: -1})
	}
	commit(1, 7, 1_000_000)
	for atMs := int64(1_005_300); atMs < 1_100_000; atMs += 5_300 {
		commit(1, 7, atMs)
	}
	commit(0, 3, 1_100_000) // which goes before the other entry
	if moved := offsets.of("t").movedMs(1); moved/1000 != 1000 {
		t.Errorf("the offset has last moved at %d", moved)
	}
	commit(1, 8, 1_200_000)
	offsets.remove("t", 0)
	if moved := offsets.of("t").movedMs(0); moved != 1_200_000 {
		t.Errorf("the offset has last moved at %d", moved)
	}
}

func TestWhichGroupsAndTopicsHaveBacklogs(t *testing.T) {
	const nowMs, long = 100 * stoppedMs, 2 * stoppedMs
	reads := map[string]struct{}{"t": {}}
	for name, c := range map[string]struct {
		group       classicGroup
		commitAgoMs int64
		lag         int64
	}{
		"members that have long stood still": {classicGroup{state: stable, subscribedTopics: reads}, long, 10},
		"members that read another topic":    {classicGroup{state: stable, subscribedTopics: map[string]struct{}{}}, 1000, 0},
		"members that are just starting":     {classicGroup{state: preparingRebalance}, long, 10},
		"the last member has lately left":    {classicGroup{state: empty, stateTimeMs: nowMs - stoppedMs + 60_000}, long, 10},
		"the last member left long ago":      {classicGroup{state: empty, stateTimeMs: nowMs - long}, long, 0},
		"commits without membership":         {classicGroup{state: empty, stateTimeMs: -1}, 1000, 10},
	} {
		c.group.id = "g"
		s := &shard{offsets: newOffsets()}
		s.offsets.putCommitted("g", "abandoned", 0, offset{commitTimeMs: 1, expireTimeMs: -1})
		s.offsets.putCommitted("g", "t", 0, offset{offset: 90, commitTimeMs: nowMs - c.commitAgoMs, expireTimeMs: -1})
		p := s.progressOf(&c.group, nil, Ends{"t": {0: 100}, "abandoned": {0: 9}}, nowMs)
		if p.Lag != c.lag || (c.lag > 0 && (len(p.Backlogs) != 1 || p.Still.Milliseconds() != c.commitAgoMs)) {
			t.Errorf("%s: %+v", name, p)
		}
	}
}

func TestAQuietStuckGroupIsACandidateBesideBusyOnes(t *testing.T) {
	const nowMs = 1_000_000
	s := &shard{offsets: newOffsets(), groups: map[string]anyGroup{}}
	add := func(id string, lag, stillMs int64) {
		s.groups[id] = &classicGroup{id: id, state: stable, subscribedTopics: map[string]struct{}{"t": {}}, members: []*member{{}}}
		if strings.HasPrefix(id, "busy-stopped") {
			s.groups[id] = &classicGroup{id: id, state: empty}
		}
		s.offsets.putCommitted(id, "t", 0, offset{offset: 10_000 - lag, commitTimeMs: nowMs - stillMs, expireTimeMs: -1})
	}
	for i := range 1000 {
		add(fmt.Sprint("busy-", i), 500, 3000)
		add(fmt.Sprint("busy-earlier-", i), 1, 900_000) // behind a marker
		add(fmt.Sprint("busy-stopped-", i), 9999, 900_000)
	}
	add("stuck", 2, 90_000)
	add("slow", 9000, 0)
	add("idle", 0, 900_000)
	add("hidden", 9000, 900_000)
	choice := s.shortlist(Ends{"t": {0: 10_000}}, func(id string) bool { return id != "hidden" }, nil, nowMs)
	count := choice.running.offered
	chosen := slices.DeleteFunc(choice.chosen(), func(r ranked[string]) bool { return strings.HasPrefix(r.item, "busy") })
	if len(chosen) != 2 || chosen[0].item != "stuck" || chosen[1].item != "slow" || count != 2002 || choice.stopped.offered != 1000 {
		t.Errorf("of %d groups, the candidates beside the busy ones are %v", count, chosen)
	}
}

func TestOnlyAMemberThatKeepsRunningDropsOut(t *testing.T) {
	for name, c := range map[string]struct {
		isRestarted, leaves bool
		memberForMs, agoMs  int64
		want                int
	}{
		"it exceeds max.poll.interval.ms":   {false, true, 10_100, 0, 4},
		"its session times out":             {false, false, 10_100, 0, 4},
		"it was repaired":                   {false, true, 10_100, 90_000, 0},
		"it is deployed again and again":    {true, true, 10_100, 0, 0},
		"it unsubscribes after each record": {false, true, 500, 0, 0},
	} {
		var events []event
		nowMs, connection := int64(1_000_000), uint64(1)
		for range 5 {
			events = append(events, event{atMs: nowMs, isJoin: true, connection: connection, rebalanceTimeoutMs: 10_000})
			nowMs += c.memberForMs
			events = append(events, event{atMs: nowMs, isLeave: c.leaves, isRebalance: true, connection: connection})
			if c.isRestarted {
				connection++
			}
		}
		events = append(events, event{atMs: nowMs, isJoin: true, connection: 99, rebalanceTimeoutMs: 300_000}) // with a new setting
		got := 0
		p := summarize("g", events, nowMs+c.agoMs)
		for _, d := range p.Dropouts {
			got += d.Count
		}
		if got != c.want || p.Rebalances != 5 {
			t.Errorf("%s: %+v", name, p)
		}
	}
}

func TestAnOffsetThatMovesExcusesOnlyItsOwnMember(t *testing.T) {
	const nowMs = 1_000_000
	assigned := func(id string, partitions ...int32) *member {
		a := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: "t", Partitions: partitions}}}
		return &member{id: id, assignment: a.AppendTo(nil)}
	}
	g := &classicGroup{id: "g", state: stable, subscribedTopics: map[string]struct{}{"t": {}}, members: []*member{assigned("replays", 0, 1), assigned("hangs", 2, 3)}}
	s := &shard{offsets: newOffsets()}
	for partition, stillMs := range []int64{200_000, 3000, 90_000, 100_000} {
		s.offsets.putCommitted("g", "t", int32(partition), offset{offset: 1, commitTimeMs: nowMs - stillMs, expireTimeMs: -1})
	}
	got := make([]string, 4)
	for _, b := range s.progressOf(g, nil, Ends{"t": {0: 9, 1: 9, 2: 9, 3: 9}}, nowMs).Backlogs {
		got[b.Partition] = fmt.Sprint(b.Owner.Member, " ", b.OwnerStill, " ", b.OwnerMoves)
	}
	if want := []string{"replays 3s [{t 1 1 8 3s}]", " 0s []", "hangs 1m30s []", "hangs 1m30s []"}; !slices.Equal(got, want) {
		t.Errorf("the owners and their times are %q, want %q", got, want)
	}
}

func TestAQuietPartitionThatStandsStillIsListedBesideItsOwnersBusyOnes(t *testing.T) {
	const nowMs, quiet = 1_000_000, 20
	g := &classicGroup{id: "g", state: stable, subscribedTopics: map[string]struct{}{"t": {}}, members: []*member{{id: "m"}}}
	s, ends := &shard{offsets: newOffsets()}, Ends{"t": {quiet: 2}}
	for partition := range int32(quiet) {
		s.offsets.putCommitted("g", "t", partition, offset{commitTimeMs: nowMs - 3000, expireTimeMs: -1})
		ends["t"][partition] = 500
	}
	s.offsets.putCommitted("g", "t", quiet, offset{commitTimeMs: nowMs - 90_000, expireTimeMs: -1})
	backlogs := s.progressOf(g, nil, ends, nowMs).Backlogs
	if !slices.ContainsFunc(backlogs, func(b condition.Backlog) bool { return b.Partition == quiet }) {
		t.Errorf("the backlogs are %+v", backlogs)
	}
}
