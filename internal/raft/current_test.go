package raft

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env/sim"
)

// reportedFollower is a follower that only receives high watermarks.
type reportedFollower struct {
	*Quorum
	w *sim.World
}

func newReportedFollower() reportedFollower {
	w := sim.NewWorld(1, sim.Options{})
	f := reportedFollower{&Quorum{env: w.NewNode("n"), cfg: Config{NodeID: 1, FetchTimeout: 2 * time.Second}}, w}
	f.view.Store(&view{leader: LeaderAndEpoch{LeaderID: 2, Epoch: 1}})
	f.noteLeaderReport(0)
	return f
}

// stayBehind reports a new high watermark every 100 ms, up to 100. It returns how often a listener that is some
// reports behind has counted as current.
func (f reportedFollower) stayBehind(reports int64) (current int) {
	for highWatermark := int64(1); highWatermark <= 100; highWatermark++ {
		f.w.RunFor(100 * time.Millisecond)
		f.noteLeaderReport(highWatermark)
		if f.IsCurrent(highWatermark - 1 - reports) {
			current++
		}
	}
	return current
}

func TestAListenerMayBeBehindByLessThanTheFetchTimeout(t *testing.T) {
	for _, c := range []struct {
		reports         int64
		atLeast, atMost int
	}{{0, 100, 100}, {1, 99, 99}, {9, 90, 91}, {15, 20, 90}, {21, 0, 0}} {
		if got := newReportedFollower().stayBehind(c.reports); got < c.atLeast || got > c.atMost {
			t.Errorf("%d reports behind, a listener is current at %d of 100 moments", c.reports, got)
		}
	}
}

func TestAListenerIsNotCurrentByOldReports(t *testing.T) {
	const applied = 99 // all that stayBehind reports
	for name, story := range map[string]func(f reportedFollower){
		"cut off": func(f reportedFollower) { f.w.RunFor(f.cfg.FetchTimeout + time.Millisecond) },
		"a new leader knows more": func(f reportedFollower) {
			f.view.Store(&view{leader: LeaderAndEpoch{LeaderID: 3, Epoch: 2}})
			f.noteLeaderReport(500)
		},
		"the response that has waited is the latest": func(f reportedFollower) {
			f.w.RunFor(time.Minute)
			f.noteLeaderReport(applied + 1)
		},
		"a response has waited for a frozen process": func(f reportedFollower) {
			f.w.RunFor(time.Minute)
			f.noteLeaderReport(applied + 1)
			f.IsCurrent(applied - 1)
			f.noteLeaderReport(500)
		},
	} {
		f := newReportedFollower()
		f.stayBehind(1)
		story(f)
		if f.IsCurrent(applied) {
			t.Errorf("%s: the listener counts as current", name)
		}
	}
}
