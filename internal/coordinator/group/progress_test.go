package group

import (
	"testing"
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

func TestAGroupIsJudgedByItsOwnPace(t *testing.T) {
	const startMs, maxPollMs = 1_000_000, 300_000
	for name, c := range map[string]struct {
		pausesMs  []int64
		stillMs   int64
		isOverdue bool
	}{
		"a steady consumer, for a moment":    {[]int64{5000, 5000, 5000}, 50_000, false},
		"a steady consumer that stops":       {[]int64{5000, 5000, 5000}, 70_000, true},
		"a job in its first poll":            {[]int64{5000}, 200_000, false},
		"a job beyond its longest poll":      {[]int64{5000}, 310_000, true},
		"a job that commits in short bursts": {[]int64{600_000, 1000, 1000}, 610_000, false},
		"a job that has missed two turns":    {[]int64{600_000, 600_000, 600_000}, 1_300_000, true},
	} {
		g := &classicGroup{id: "g", state: stable, members: []*member{{rebalanceTimeoutMs: maxPollMs}}, subscribedTopics: map[string]struct{}{"t": {}}}
		s := &shard{offsets: newOffsets(), loadedMs: startMs}
		nowMs := int64(startMs)
		s.offsets.committed.open("g").pace.restart(nowMs)
		for i, pauseMs := range c.pausesMs {
			nowMs += pauseMs
			s.offsets.putCommitted("g", "t", 0, offset{offset: int64(i), commitTimeMs: nowMs, expireTimeMs: -1})
		}
		suspect, _ := s.examine(g, nil, Ends{"t": {0: 100}}, nowMs+c.stillMs)
		if len(suspect.Behind) != 1 || suspect.Behind[0].IsOverdue != c.isOverdue || (suspect.MayBeBusyFor > 0) != (c.stillMs < maxPollMs) {
			t.Errorf("%s: %+v", name, suspect.Behind)
		}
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
		p, _ := summarize("g", events, nowMs+c.agoMs)
		for _, d := range p.Dropouts {
			got += d.Count
		}
		if got != c.want || p.Rebalances != 5 {
			t.Errorf("%s: %+v", name, p)
		}
	}
}

func TestOnlyRestartsWithoutProgressAreOverdue(t *testing.T) {
	const firstMs, periodMs = 1_000_000, 90_000
	const lastMs = firstMs + 3*periodMs
	for _, makesProgress := range []bool{false, true} {
		s := &shard{offsets: newOffsets(), loadedMs: firstMs}
		s.offsets.putCommitted("g", "abandoned", 0, offset{commitTimeMs: 1, expireTimeMs: -1})
		var events []event
		for atMs := int64(firstMs); atMs <= lastMs; atMs += periodMs {
			events = append(events, event{atMs: atMs, isJoin: true, isStart: true, connection: uint64(atMs)})
			s.offsets.committed.open("g").pace.restart(atMs)
			if atMs == firstMs || (makesProgress && atMs < lastMs) {
				s.offsets.putCommitted("g", "t", 0, offset{offset: atMs, commitTimeMs: atMs + 5000, expireTimeMs: -1})
			}
		}
		for _, state := range []groupState{empty, preparingRebalance} {
			suspect, _ := s.examine(&classicGroup{id: "g", state: state}, events, Ends{"t": {0: lastMs}, "abandoned": {0: 9}}, lastMs+1000)
			if len(suspect.Behind) != 1 || suspect.Behind[0].IsOverdue == makesProgress {
				t.Errorf("with progress: %v, in the state %v; the partitions are %+v", makesProgress, state, suspect.Behind)
			}
		}
	}
}

func TestANewOwnerGetsTimeForItsFirstCommit(t *testing.T) {
	const stoppedMs = 1_000_000
	s := &shard{offsets: newOffsets()}
	for i := range int64(3) {
		s.offsets.putCommitted("g", "t", 0, offset{offset: i, commitTimeMs: stoppedMs - 30_000*(2-i), expireTimeMs: -1})
	}
	for _, c := range []struct {
		rebalancedMs, nowMs int64
		isOverdue           bool
	}{{45_000, 75_000, false}, {45_000, 110_000, true}, {190_000, 200_000, true}} {
		g := &classicGroup{id: "g", state: stable, stateTimeMs: stoppedMs + c.rebalancedMs, subscribedTopics: map[string]struct{}{"t": {}}}
		if suspect, _ := s.examine(g, nil, Ends{"t": {0: 100}}, stoppedMs+c.nowMs); suspect.Behind[0].IsOverdue != c.isOverdue {
			t.Errorf("%+v: %+v", c, suspect.Behind)
		}
	}
}
