package demotion

import (
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/protocol"
)

func TestDiagnose(t *testing.T) {
	type health = protocol.BrokerHealth
	hung, stalledBefore := health{Stall: time.Minute}, health{WorstStall: 2 * time.Second}
	idleAndSlow := health{SlowCheckpoint: 2 * time.Second}
	busy := health{SlowCheckpoint: 500 * time.Millisecond}
	busyAndSlow := health{SlowCheckpoint: 2 * time.Second, Stall: 4 * time.Second, WorstStall: 4 * time.Second, SlowDisk: true}
	misses := func(leaders ...int32) (h health) {
		for _, id := range leaders {
			h.SilentLeaders = append(h.SilentLeaders, protocol.SilentLeader{Broker: id, Overdue: time.Minute})
		}
		return h
	}
	awaitsFirst := func(overdue time.Duration) health {
		return health{SlowCheckpoint: 2 * time.Second, SilentLeaders: []protocol.SilentLeader{{Broker: 1, Overdue: overdue}}}
	}
	briefly, long := awaitsFirst(10*time.Second), awaitsFirst(time.Minute)
	for name, c := range map[string]struct {
		brokers []health // numbered from 1; each follows all others
		want    []int32
	}{
		"one hung disk":                {[]health{hung, {}, {}}, []int32{1}},
		"one slow disk":                {[]health{{}, {SlowDisk: true}, {}}, []int32{2}},
		"a short stall":                {[]health{{Stall: 2 * time.Second}, {}, {}}, nil},
		"the others stall too":         {[]health{hung, stalledBefore, {}}, nil},
		"equal disks, unequal work":    {[]health{busyAndSlow, busyAndSlow, idleAndSlow, idleAndSlow, idleAndSlow}, nil},
		"one of three disks is fast":   {[]health{busyAndSlow, idleAndSlow, {}}, []int32{1}},
		"two slow disks of five":       {[]health{busyAndSlow, idleAndSlow, {}, {}, {}}, []int32{1}},
		"much slower than slow disks":  {[]health{busyAndSlow, {SlowCheckpoint: time.Second}, {SlowCheckpoint: time.Second}}, []int32{1}},
		"a hung disk among slow ones":  {[]health{hung, idleAndSlow, idleAndSlow}, []int32{1}},
		"a slow disk beside busy ones": {[]health{{SlowCheckpoint: 2 * time.Second, WorstStall: time.Second, SlowDisk: true}, busy, busy}, []int32{1}},
		"a move on slow disks":         {[]health{idleAndSlow, briefly, briefly}, nil},
		"silence beside slow disks":    {[]health{{}, briefly, briefly}, []int32{1}},
		"long silence on slow disks":   {[]health{idleAndSlow, long, long}, []int32{1}},
		"one of two":                   {[]health{hung, {}}, nil},
		"a broker that is cut off":     {[]health{misses(2, 3), misses(1), misses(1)}, []int32{1}},
		"two of four followers":        {[]health{{}, misses(1), misses(1), {}, {}}, nil},
		"a network split in halves":    {[]health{misses(3, 4), misses(3, 4), misses(1, 2), misses(1, 2)}, nil},
		"the smaller side of a split":  {[]health{misses(3, 4, 5), misses(3, 4, 5), misses(1, 2), misses(1, 2), misses(1, 2)}, []int32{1, 2}},
	} {
		var brokers []Broker
		for i, h := range c.brokers {
			brokers = append(brokers, Broker{ID: int32(i + 1), Health: h})
		}
		var got []int32
		for id, d := range Diagnose(brokers, func(int32) int { return len(brokers) - 1 }) {
			if d.Reason != "" {
				got = append(got, id)
			}
		}
		if slices.Sort(got); !slices.Equal(got, c.want) {
			t.Errorf("%s: brokers %v are sick, want %v", name, got, c.want)
		}
	}
}

func TestTwoSlowDisksAreComparedWithTheIdleOnes(t *testing.T) {
	slow := protocol.BrokerHealth{SlowCheckpoint: 2 * time.Second, WorstStall: time.Second, SlowDisk: true}
	brokers := []Broker{{ID: 1, Health: slow}, {ID: 2, Health: slow}, {ID: 3}, {ID: 4}, {ID: 5}}
	judge := NewJudge()
	for _, step := range []struct {
		after time.Duration
		want  int
	}{{0, 0}, {time.Minute, 0}, {confirmSharedAfter, 2}} {
		if got := len(judge.Update(brokers, nil, time.Hour+step.after).Demoted); got != step.want {
			t.Errorf("after %v, %d brokers are demoted", step.after, got)
		}
	}
}

func TestProbationDoubles(t *testing.T) {
	judge, now := NewJudge(), time.Hour
	step := func(h protocol.BrokerHealth) Verdicts {
		now += time.Second
		return judge.Update([]Broker{{ID: 1, Health: h}, {ID: 2}, {ID: 3}}, nil, now)
	}
	for _, want := range []time.Duration{time.Minute, 2 * time.Minute, 4 * time.Minute} {
		if hung := (protocol.BrokerHealth{Stall: time.Minute}); len(step(hung).Demoted) != 0 || len(step(hung).Demoted) != 1 {
			t.Fatal("the verdict does not come with the second report")
		}
		began := now
		for v := step(protocol.BrokerHealth{}); len(v.Demoted)+len(v.OnProbation) > 0; {
			v = step(protocol.BrokerHealth{})
		}
		if got := now - began - verdictHold; got != want {
			t.Errorf("the probation lasted %s, want %s", got, want)
		}
	}
}

func TestResignationsBackOff(t *testing.T) {
	judge := NewJudge()
	var at []int
	for second := 1; second <= 80; second++ {
		if judge.ShouldResign(2, 3, time.Duration(second)*time.Second) {
			at = append(at, second)
			judge.Reset()
		}
	}
	if want := []int{2, 12, 32, 72}; !slices.Equal(at, want) || NewJudge().ShouldResign(2, 4, time.Hour) {
		t.Errorf("resigned at the seconds %v, want %v", at, want)
	}
}
