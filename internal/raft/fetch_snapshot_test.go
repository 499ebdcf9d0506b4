package raft

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/protocol"
)

// A follower keeps its log, and continues to fetch, if a downloaded snapshot is not ahead of it.
func TestDownloadedSnapshotIsNotAheadOfTheLog(t *testing.T) {
	c, run := earlyCluster(t, 1, 1, 1)
	leader, observer := c.peers[0], c.peers[1]
	id := SnapshotID{EndOffset: leader.q.raftLog.EndOffset(), Epoch: leader.q.election.Epoch}
	w, err := leader.q.CreateSnapshot(id, 0)
	if err == nil {
		err = w.Freeze()
	}
	if err != nil {
		t.Fatal(err)
	}
	told := false
	c.answered = func(p *peer, _ destination, _ protocol.Request, resp protocol.Response, _ error) {
		if r, ok := resp.(*protocol.FetchResponse); ok && r != nil && p == observer && !told {
			told = true
			s := &r.Responses[0].Partitions[0].SnapshotId
			s.EndOffset, s.Epoch = id.EndOffset, id.Epoch
		}
	}
	if !run(time.Minute, func() bool { return observer.q.raftLog.HasSnapshot(id) }) {
		c.fail("the observer did not download the snapshot")
	}
	if _, err := leader.q.PrepareAppend(id.Epoch, noOps(1)); err != nil {
		t.Fatal(err)
	}
	leader.q.SchedulePreparedAppend()
	if !run(time.Minute, func() bool { return observer.q.highWatermark > id.EndOffset }) {
		c.fail("the observer stopped following")
	}
}

type countedTimer struct {
	env.Timer
	stopped *int
}

func (t countedTimer) Stop() bool { *t.stopped++; return t.Timer.Stop() }

func TestEveryArmedTimerIsStopped(t *testing.T) {
	c, run := earlyCluster(t, 1, 1, 0)
	q, stale := c.leader().q, retryRequests{}
	for range 100 {
		q.after(time.Second, stale)
		q.after(time.Hour, stale)
	}
	run(2*time.Second, nil)
	stopped := 0
	for i, timer := range q.timers {
		q.timers[i] = countedTimer{timer, &stopped}
	}
	if q.stopTimers(); stopped != 100 {
		t.Errorf("stopped %d timers, and 100 were armed", stopped)
	}
}
