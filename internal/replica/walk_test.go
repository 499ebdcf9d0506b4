package replica

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
)

// The explorer in package isr tries every order of the decisions. The traces and the walks of this file check the
// code between them: real Managers, locks and logs.

// traceSafety is what a traceCluster has promised so far. A log is a list of the leader epochs of its records.
type traceSafety struct {
	committed      []int32 // the longest log that has been below a high watermark
	acknowledged   []traceProduce
	mayLoseRecords bool // unclean elections are enabled
}

func (s *traceSafety) onResponse(p traceProduce) {
	if p.err == nil && p.acks == AcksAll {
		s.acknowledged = append(s.acknowledged, p)
	}
}

// harm returns the invariant that the cluster breaks, or "".
func (c *traceCluster) harm() string {
	s := &c.safety
	if s.mayLoseRecords {
		return ""
	}
	var logs [len(c.brokers)][]int32
	for id := int32(1); int(id) < len(logs); id++ {
		p := c.partition(id)
		if p == nil {
			continue
		}
		for offset := range p.Log().EndOffset() {
			logs[id] = append(logs[id], p.Log().EpochAt(offset))
		}
		if readable := logs[id][:p.HighWatermark()]; hasPrefix(readable, s.committed) {
			s.committed = readable
		} else if !hasPrefix(s.committed, readable) {
			return fmt.Sprintf("consumers read two values at one offset: %v, and %v on broker %d", s.committed, readable, id)
		}
	}
	for _, p := range s.acknowledged {
		if p.base >= int64(len(s.committed)) || s.committed[p.base] != p.leaderEpoch {
			return fmt.Sprintf("offset %d of epoch %d is acknowledged, but the committed records are %v", p.base, p.leaderEpoch, s.committed)
		}
	}
	for _, id := range c.electable() {
		if !hasPrefix(logs[id], s.committed) {
			return fmt.Sprintf("broker %d can be elected, but lacks a committed record of %v", id, s.committed)
		}
	}
	return ""
}

func hasPrefix(log, prefix []int32) bool {
	return len(log) >= len(prefix) && slices.Equal(log[:len(prefix)], prefix)
}

func (c *traceCluster) electable() []int32 {
	return slices.Concat(c.controller.Partition().ISR, c.controller.Partition().ELR)
}

var (
	firstWalk = flag.Uint64("seed", 1, "the first seed of TestWalks")
	walks     = flag.Uint64("seeds", 40, "how many seeds TestWalks plays")
)

// TestWalks plays random traces. A failure prints its lines, which a file in testdata can replay.
func TestWalks(t *testing.T) {
	for seed := *firstWalk; seed < *firstWalk+*walks; seed++ {
		playWalk(t, seed)
	}
}

// In these walks, a diverging epoch arrives after the follower has fetched again.
func TestAbandonedResponseInAWalk(t *testing.T) {
	playWalk(t, 961658720)
	playWalk(t, 961658953)
}

func playWalk(t *testing.T, seed uint64) {
	c := newTraceCluster(t)
	r := rand.New(rand.NewPCG(seed, 0))
	replicas := []string{"1,2", "1,2,3"}[r.IntN(2)]
	lines := []string{fmt.Sprintf("cluster replicas=%s isr=%[1]s min=%d", replicas, 1+r.IntN(2))}
	for range 300 {
		if harm := c.play(lines[len(lines)-1]); harm != "" {
			t.Fatalf("seed %d: %s, after:\n%s", seed, harm, strings.Join(lines, "\n"))
		}
		c.out.Reset()
		choices := c.choices(r)
		lines = append(lines, choices[r.IntN(len(choices))])
	}
}

// choices returns the lines that can come next. A line is listed as often as it should be likely.
func (c *traceCluster) choices(r *rand.Rand) (lines []string) {
	add := func(weight int, isPossible bool, format string, args ...any) {
		if isPossible {
			lines = append(lines, slices.Repeat([]string{fmt.Sprintf(format, args...)}, weight)...)
		}
	}
	// Clearing the ELR, or wiping the last electable replica, would allow an unclean election.
	hasLeader := c.controller.Partition().HasLeader()
	add(12, len(c.requests) > 0, "decide")
	add(2, len(c.requests) > 0, "fail")
	add(12, len(c.responses) > 0, "respond")
	add(2, len(c.late) > 0, "deliver")
	add(4, true, "elapse 46s")
	add(1, true, "prefer")
	add(1, hasLeader, "configure min.insync.replicas=%d", 1+r.IntN(2))
	add(1, hasLeader, "reassign %s", []string{"1,2", "2,1", "3,1", "2,3", "3,2,1", "1,2,3"}[r.IntN(6)])
	for id := int32(1); id <= 3; id++ {
		isBehind := c.brokers[id].applied < len(c.controller.Records)
		add(2, isBehind, "publish %d", id)
		add(3, isBehind, "step %d", id)
		add(6, c.controller.Broker(id).Fenced, "unfence %d", id)
		add(1, !c.controller.Broker(id).Fenced, "fence %d", id)
		add(1, r.IntN(3) == 0 && slices.ContainsFunc(c.electable(), func(other int32) bool { return other != id }), "wipe %d", id)
		if p := c.partition(id); p != nil {
			follows := !p.IsLeader() && p.State().Leader != NoLeader
			add(4, p.IsLeader(), "produce %d", id)
			add(2, p.IsLeader(), "produce %d acks=1", id)
			add(10, follows, "fetch %d", id)
			add(1, follows && len(c.late) == 0, "delay %d", id)
		}
	}
	return lines
}
