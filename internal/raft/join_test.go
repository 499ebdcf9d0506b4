package raft

import (
	"testing"
	"time"
)

// While an observer copies a long log, its own high watermark does not show how far behind it is.
func TestCoversJoinWaitsForTheLeadersHighWatermark(t *testing.T) {
	c, run := earlyCluster(t, 1, 1, 1)
	leader, observer := c.peers[0].q, c.peers[1]
	observer.kill()
	for range 20 {
		if _, err := leader.PrepareAppend(leader.election.Epoch, noOps(1)); err != nil {
			t.Fatal(err)
		}
		leader.SchedulePreparedAppend()
		run(10*time.Millisecond, nil)
	}
	c.tune = func(cfg *Config) { cfg.FetchMaxBytes = 1 }
	observer.restart()
	for _, upTo := range []int64{1, leader.highWatermark} {
		if !run(time.Minute, func() bool { return observer.q != nil && observer.q.highWatermark >= upTo }) {
			c.fail("the observer did not reach offset %d", upTo)
		}
		if got, want := observer.q.CoversJoin(observer.q.highWatermark-1), upTo > 1; got != want {
			t.Errorf("at offset %d of %d: %t", observer.q.highWatermark, leader.highWatermark, got)
		}
	}
}
