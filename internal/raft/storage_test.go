package raft

import (
	"errors"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft/codec"
	"github.com/ottla-io/ottla/internal/raft/raftlog"
)

// A single voter on a real log keeps every committed record through crashes.
func TestCrashesOfASingleVoter(t *testing.T) {
	for seed := range uint64(60) {
		w, n, cfg := standaloneIn(t, sim.NewWorld(seed, sim.Options{Disk: sim.DiskFaults{Torn: 0.3, Garbled: 0.3}}))
		committed := int64(0) // records acknowledged
		for run := range 5 {
			seen := &recorder{node: 1}
			var q *Quorum
			n.Do("start", func() {
				var err error
				if q, err = Open(n, cfg); err != nil {
					t.Fatalf("seed %d life %d: %v", seed, run, err)
				}
				q.Register(seen)
				q.Start()
			})
			if !w.RunUntil(5*time.Second, func() bool {
				return q != nil && q.LeaderAndEpoch().LeaderID == 1 && q.HighWatermark() >= q.LogEndOffset()
			}) {
				w.Report(t.Output(), 60)
				t.Fatalf("seed %d life %d: no leader", seed, run)
			}
			w.RunFor(10 * time.Millisecond)
			if got := int64(seen.records); got < committed {
				t.Fatalf("seed %d life %d: %d records are left of %d that were committed", seed, run, got, committed)
			}
			if w.Workload.Chance(0.5) {
				n.CrashAfter(w.Workload.IntN(60))
			}
			for range 10 {
				node := n
				n.Do("append", func() {
					if _, err := q.PrepareAppend(q.LeaderAndEpoch().Epoch, noOps(3)); err == nil {
						q.SchedulePreparedAppend()
					}
				})
				w.RunFor(time.Millisecond)
				if node.Alive() {
					w.RunFor(time.Millisecond)
				}
			}
			committed = int64(seen.records)
			if n.Alive() {
				n.Crash()
			}
			n = n.Restart()
		}
	}
}

// A killed process can leave records that it never fsynced. Its successor votes and confirms by them.
func TestOpeningTheLogMakesItDurable(t *testing.T) {
	for seed := range uint64(10) {
		w, n, cfg := standaloneIn(t, sim.NewWorld(seed, sim.Options{}))
		openAnd := func(use func(raftlog.Segments) error) (end int64) {
			n.Do("open", func() {
				segments, err := raftlog.OpenSegments(n, cfg.LogDir(), cfg.SegmentOptions())
				if err == nil {
					end = segments.EndOffset()
					err = use(segments)
				}
				if err != nil {
					t.Error(err)
				}
			})
			w.RunFor(time.Second)
			return end
		}
		openAnd(func(s raftlog.Segments) error {
			batch, err := codec.ControlBatch(0, 1, 0, protocol.NewLeaderChangeMessage())
			return errors.Join(err, s.AppendAsFollower(batch))
		})
		n.Kill()
		n = n.Restart()
		opened := openAnd(func(raftlog.Segments) error { return nil })
		n.Crash()
		n = n.Restart()
		if left := openAnd(func(raftlog.Segments) error { return nil }); opened != 1 || left != 1 {
			t.Fatalf("seed %d: the log opened with %d records, and a power cut has left %d", seed, opened, left)
		}
	}
}
