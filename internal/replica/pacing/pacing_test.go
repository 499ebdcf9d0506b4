package pacing

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env/sim"
)

const (
	large   = 1_000_000
	horizon = 2500 * time.Millisecond
)

var two, three = Followers(0).With(2), Followers(0).With(3)

type world struct {
	*sim.World
	*Pacer
}

func newWorld() world {
	w := sim.NewWorld(1, sim.Options{})
	return world{w, New(w.NewNode("n"), 30*time.Second)}
}

type write struct {
	Write
	admitted, refused bool
}

// write offers a write that waits for at most a minute, and calls then once it is admitted.
func (w world) write(p *Partition, followers Followers, bytes int, then func(*write)) *write {
	x := new(write)
	if p != nil {
		p.SetFollowers(followers)
	}
	x.Add(p, bytes)
	resume := func(admitted bool) {
		if x.admitted, x.refused = admitted, !admitted; admitted && then != nil {
			then(x)
		}
	}
	if w.Pacer.Admit(&x.Write) {
		resume(true)
	} else {
		w.Await(&x.Write, w.Now()+time.Minute, resume)
	}
	return x
}

// saturate runs closed-loop producers for a minute over a link that commits their writes in order. It returns the
// bytes per second and the longest time from an admission to its commit.
func (w world) saturate(producers, partitions, bytes, rate int, roundTrip time.Duration) (moved int, slowest time.Duration) {
	all := make([]Partition, partitions)
	var busyUntil time.Duration
	var produce func(*Partition)
	produce = func(p *Partition) {
		w.write(p, two, bytes, func(x *write) {
			busyUntil = max(busyUntil, w.Now()) + time.Duration(bytes)*time.Second/time.Duration(rate)
			took := busyUntil + roundTrip - w.Now()
			slowest = max(slowest, took)
			w.After(took, "commit", func() {
				moved += bytes
				w.Finish(&x.Write, Committed)
				produce(p)
			})
		})
	}
	for i := range producers {
		produce(&all[i%partitions])
	}
	w.RunFor(time.Minute)
	return moved / 60, slowest
}

func TestTheBacklogTakesSecondsAndFillsTheLink(t *testing.T) {
	for _, c := range []struct {
		producers, partitions, bytes, rate int
		roundTrip                          time.Duration
	}{
		{500, 1, large, 2_000_000, time.Millisecond},
		{500, 500, large, 300_000, time.Millisecond},
		{2000, 10, 16_000, 2_000_000, 80 * time.Millisecond},
		{2000, 2000, 16_000, 500_000, time.Millisecond},
		{200, 20, large, 500_000_000, 80 * time.Millisecond},
		{50, 1, large, 5_000_000, time.Second},
	} {
		moved, slowest := newWorld().saturate(c.producers, c.partitions, c.bytes, c.rate, c.roundTrip)
		if moved < c.rate*9/10 || slowest > 3*horizon {
			t.Errorf("%+v: moved %d bytes a second, and a commit took %s", c, moved, slowest)
		}
	}
}

func TestAFullLaneHoldsBackOnlyItsOwnWrites(t *testing.T) {
	w := newWorld()
	var busy, other, quiet Partition
	w.write(&busy, two, large, nil)
	for name, c := range map[string]struct {
		*write
		want bool
	}{
		"a large write for the same follower": {w.write(&other, two, large, nil), false},
		"one for another follower":            {w.write(&other, three, large, nil), true},
		"one without followers":               {w.write(nil, 0, large, nil), true},
		"a small write to a quiet partition":  {w.write(&quiet, two, 100, nil), true},
		"a small write to the busy partition": {w.write(&busy, two, 100, nil), true},
	} {
		if c.admitted != c.want {
			t.Errorf("%s is admitted: %t", name, c.admitted)
		}
	}
}

func TestPartitionsTakeTurns(t *testing.T) {
	w := newWorld()
	var busy, other Partition
	var order []*Partition
	var first *write
	for _, p := range []*Partition{&busy, &busy, &busy, &busy, &busy, &other} {
		first = cmp.Or(first, w.write(p, two, large, func(x *write) {
			if order = append(order, p); len(order) > 1 {
				w.Finish(&x.Write, Failed)
			}
		}))
	}
	w.Finish(&first.Write, Failed)
	if w.RunFor(time.Millisecond); len(order) != 6 || order[2] != &other || busy.waiting+other.waiting != 0 {
		t.Errorf("%d writes were admitted, the other partition's as number %d", len(order), slices.Index(order, &other)+1)
	}
}

func TestAFullLaneTakesOneGuestAtATime(t *testing.T) {
	w := newWorld()
	var partitions [3]Partition
	w.write(&partitions[0], two, large, nil)
	first, second := w.write(&partitions[1], two, large, nil), w.write(&partitions[2], two, large, nil)
	first.NoteNoBacklog()
	second.NoteNoBacklog()
	if w.RunFor(2 * checkInterval); !first.admitted || second.admitted {
		t.Fatalf("admitted: %t and %t, want only the first", first.admitted, second.admitted)
	}
	w.Finish(&first.Write, Failed)
	if w.RunFor(time.Millisecond); !second.admitted {
		t.Error("the second guest still waits")
	}
}

func TestAStuckPartitionGivesWayAndItsWritesAreRefusedInTime(t *testing.T) {
	w := newWorld()
	var stuck, healthy Partition
	w.write(&stuck, two, large, nil)
	second := w.write(&stuck, two, large, nil)
	commits := 0
	var commit func(*write)
	commit = func(x *write) {
		w.After(10*time.Millisecond, "commit", func() {
			commits++
			w.Finish(&x.Write, Committed)
			w.write(&healthy, two, large, commit)
		})
	}
	w.write(&healthy, two, large, commit)
	if w.RunFor(4*horizon + time.Second); commits < 50 || second.admitted {
		t.Errorf("the healthy partition has %d commits; the stuck one got a second write: %t", commits, second.admitted)
	}
	if w.RunFor(time.Minute); !second.refused || w.Counters().Refused != 1 || w.Counters().Waiting != 0 {
		t.Errorf("the second write is refused: %t; counters %+v", second.refused, w.Counters())
	}
}

func TestOnlyAWriteThatTheFollowersNeedNotReplicateMakesRoomAtOnce(t *testing.T) {
	for outcome, want := range map[Outcome]bool{Failed: true, Committed: true, TimedOut: false} {
		w := newWorld()
		var p Partition
		first, second := w.write(&p, two, large, nil), w.write(&p, two, large, nil)
		if outcome == TimedOut {
			first.TimeOutPart(0, new(fakeLog), 1)
		}
		w.Finish(&first.Write, outcome)
		if w.RunFor(time.Second); second.admitted != want {
			t.Errorf("after outcome %d, the next write is admitted: %t", outcome, second.admitted)
		}
		if w.RunFor(4 * horizon); !second.admitted {
			t.Errorf("after outcome %d, the next write is never admitted", outcome)
		}
	}
}

type fakeLog struct{ highWatermark int64 }

func (l *fakeLog) HighWatermark() int64 { return l.highWatermark }

func TestATimedOutWriteMakesRoomWhenItIsCommitted(t *testing.T) {
	w := newWorld()
	var p Partition
	log := &fakeLog{highWatermark: 9}
	first, second := w.write(&p, two, large, nil), w.write(&p, two, large, nil)
	first.TimeOutPart(0, log, 10)
	w.Finish(&first.Write, TimedOut)
	if w.RunFor(time.Second); second.admitted {
		t.Error("the next write is admitted before the commit")
	}
	log.highWatermark = 10
	if w.RunFor(2 * checkInterval); !second.admitted {
		t.Error("the next write still waits after the commit")
	}
}

func TestAWaitingWriteFollowsTheISR(t *testing.T) {
	w := newWorld()
	var stuck, first, second, moved Partition
	w.write(&stuck, two|three, large, nil)
	a, b, c := w.write(&first, two|three, large, nil), w.write(&second, two|three, large, nil), w.write(&moved, two|three, large, nil)
	first.SetFollowers(two)
	second.SetFollowers(two)
	moved.SetFollowers(0)
	if w.RunFor(2 * checkInterval); !a.admitted || b.admitted || !c.admitted {
		t.Errorf("admitted: %t, %t and %t; want all but the second, whose new lane is full", a.admitted, b.admitted, c.admitted)
	}
	w.Finish(&a.Write, Committed)
	if w.RunFor(time.Millisecond); !b.admitted || w.Counters().Waiting != 0 {
		t.Errorf("the second write is admitted: %t; counters %+v", b.admitted, w.Counters())
	}
}
