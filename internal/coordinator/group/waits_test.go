package group

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
)

func (c clients) progress() (p condition.GroupProgress) {
	c.svc.Describe("g", Ends{}, func(all Candidates) { p = all.Groups[0] })
	c.clock.settle()
	return p
}

// waits returns the waits of group g, each with its whole minutes, and says whether a survey would list the group.
func (c clients) waits() string {
	var all []string
	for _, w := range c.progress().Waits {
		all = append(all, fmt.Sprintf("%s %s/%d %dm", w.For, w.Member.Member, w.Producer, w.Since/time.Minute))
	}
	c.svc.Candidates(Ends{}, func(string) bool { return true }, func(chosen Candidates) {
		if len(chosen.Groups) > 0 {
			all = append(all, "listed")
		}
	})
	c.clock.settle()
	return strings.Join(all, ", ")
}

func (c clients) expectResumed(want bool) {
	c.t.Helper()
	if ago := c.progress().ResumedAgo; (ago != nil && *ago < condition.BehindAfter) != want {
		c.t.Errorf("whether a long wait has just ended: got %v, want %v", !want, want)
	}
}

// keepAlive lets half minutes pass, with a heartbeat before each.
func (c clients) keepAlive(s sender, halfMinutes int) {
	for range halfMinutes {
		c.classicBeat(s)
		c.clock.advance(30 * time.Second)
	}
}

func TestAClassicGroupNamesTheMemberThatDoesNotRejoin(t *testing.T) {
	c := newClients(t)
	var hung, joiner sender
	c.joinAs(&hung)
	c.syncAs(hung, nil, nil)
	c.keepAlive(hung, 3)
	c.expect(c.waits(), "")
	c.joinAs(&joiner)
	c.expect(c.waits(), "") // after three seconds
	c.keepAlive(hung, 1)
	c.expect(c.waits(), "join "+hung.member+"/0 0m")
	c.keepAlive(hung, 2)
	c.expect(c.waits(), "join "+hung.member+"/0 1m, listed")
	if left := c.progress().Waits[0].Left; left.Round(time.Second) != 27*time.Second {
		t.Errorf("%v are left of the rebalance timeout", left)
	}
	c.expectResumed(false)

	c.keepAlive(hung, 1) // the rebalance goes on without it
	c.expectResumed(true)
	c.keepAlive(joiner, 2)
	c.expect(c.waits(), "assignment "+joiner.member+"/0 1m, listed")
	c.syncAs(joiner, nil, nil)
	c.expect(c.waits(), "")
}

func TestAHeartbeatShowsThatAnAwaitedMemberHasNotCrashed(t *testing.T) {
	c := newClients(t)
	var awaited, joiner sender
	c.joinAs(&awaited)
	c.syncAs(awaited, nil, nil)
	c.joinAs(&joiner)
	c.clock.advance(minWait)
	if w := c.progress().Waits[0]; !w.MayHaveCrashed {
		t.Errorf("without a heartbeat: %+v", w)
	}
	c.classicBeat(awaited)
	if w := c.progress().Waits[0]; w.MayHaveCrashed {
		t.Errorf("after a heartbeat: %+v", w)
	}
}

func TestAConsumerGroupNamesTheMemberThatKeepsAPartition(t *testing.T) {
	c := newClients(t)
	a, b := sender{member: "a"}, sender{member: "b"}
	c.beatAs(&a)
	c.beatAs(&b)
	for range 2 {
		c.beatAs(&a, 0, 1, 2)
		c.beatAs(&b)
		c.clock.advance(26 * time.Second)
	}
	c.expect(c.waits(), "revocation a/0 0m")
	c.expectResumed(false)
	c.clock.advance(5 * time.Second) // its rebalance timeout of a minute ends
	c.expect(c.waits(), "")
	c.expectResumed(true)
}

func TestAGroupNamesEachTransactionThatHasItsOffsets(t *testing.T) {
	c := newClients(t)
	c.commitIn(1, 2, nobody, 0)
	c.expect(c.waits(), "")
	c.clock.advance(50 * time.Second)
	c.commitIn(2, 2, nobody, 1)
	c.expect(c.waits(), "transaction /1 0m")
	c.clock.advance(10 * time.Second)
	c.expect(c.waits(), "transaction /1 1m, transaction /2 0m, listed")
	c.endTransaction(2, true)
	c.expectResumed(false)
	c.restart()
	c.expect(c.waits(), "transaction /1 1m, listed")
	c.expectResumed(false)
	c.endTransaction(1, false)
	c.expect(c.waits(), "")
	c.expectResumed(true)
}
