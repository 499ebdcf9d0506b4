package raft

import (
	"flag"
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env/sim"
)

var elections = flag.Uint64("elections", 5, "how many seeds TestElectionTimes plays of each case")

// Elections end in a bounded time, also where an fsync takes most of an election timeout. This
// command prints the figures of the book's section "A slow disk":
//
//	go test ./internal/raft -run TestElectionTimes -v -elections 100
func TestElectionTimes(t *testing.T) {
	const ms = time.Millisecond
	const guide, standard = 500 * ms, time.Second
	for _, row := range []struct{ timeout, fsync, longest time.Duration }{
		{guide, ms, 5 * time.Second},
		{guide, 100 * ms, 10 * time.Second},
		{guide, 170 * ms, 15 * time.Second},
		{guide, 300 * ms, 30 * time.Second},
		{standard, ms, 8 * time.Second},
		{standard, 100 * ms, 15 * time.Second},
		{standard, 170 * ms, 20 * time.Second},
		{standard, 300 * ms, 25 * time.Second},
		{standard, 800 * ms, 90 * time.Second},
	} {
		for _, begin := range []electionStart{coldStart, killedLeader, frozenLeader, frozenLeaderOfFive, killedCandidate} {
			times := electionCase{begin, row.timeout, row.fsync}.measure(t, *elections)
			median, worst := times[len(times)/2], times[len(times)-1]
			t.Logf("timeout %5v, fsync %5v: median %6.2f s, worst %6.2f s after %s", row.timeout, row.fsync, median.Seconds(), worst.Seconds(), begin.name)
			if worst > row.longest {
				t.Errorf("with a timeout of %v and fsyncs of %v, an election takes %v after %s", row.timeout, row.fsync, worst, begin.name)
			}
		}
	}
}

// electionCase is a quorum that needs a leader.
type electionCase struct {
	begin   electionStart
	timeout time.Duration // the election timeout; the fetch timeout is twice as long
	fsync   time.Duration
}

// electionStart is the reason for an election. run returns at the moment from which the time counts.
type electionStart struct {
	name   string
	voters int
	run    func(c *cluster, fsync time.Duration)
}

var (
	coldStart = electionStart{"three voters start", 3, func(c *cluster, fsync time.Duration) {
		c.slowDown(fsync)
		for _, p := range c.peers {
			p.start()
		}
	}}
	frozenLeader = electionStart{"the leader freezes", 3, func(c *cluster, fsync time.Duration) {
		c.startAndSlowDown(fsync).node.Freeze()
	}}
	killedLeader = electionStart{"the leader is killed", 3, func(c *cluster, fsync time.Duration) {
		c.startAndSlowDown(fsync).kill()
	}}
	frozenLeaderOfFive = electionStart{"the leader of five freezes", 5, frozenLeader.run}
	// The three survivors need each other's votes, and one of them has an old log.
	killedCandidate = electionStart{"a candidate is killed after its first vote", 5, func(c *cluster, fsync time.Duration) {
		leader := c.startAndSlowDown(fsync)
		lagging := c.peers[leader.id%5]
		c.world.Cut(leader.name, lagging.name)
		leader.node.Do("append", func() {
			orPanic(leader.q.PrepareAppend(leader.q.election.Epoch, values(1)))
			leader.q.SchedulePreparedAppend()
		})
		c.world.RunFor(2*fsync + 100*time.Millisecond)
		leader.node.Freeze()
		var voter *peer
		c.world.RunUntil(time.Minute, func() bool {
			for _, p := range c.peers {
				if e := p.q.election; e.LeaderID == NoNode && e.HasVoted() && e.Voted.ID != p.id {
					voter = p
				}
			}
			return voter != nil
		})
		c.peers[voter.q.election.Voted.ID-1].kill()
	}}
)

func (c *cluster) slowDown(fsync time.Duration) {
	for _, p := range c.peers {
		p.slowDown(fsync)
	}
}

// startAndSlowDown elects a leader on fast disks, and returns it.
func (c *cluster) startAndSlowDown(fsync time.Duration) *peer {
	for _, p := range c.peers {
		p.start()
	}
	c.world.RunFor(c.world.Workload.Between(6*time.Second, 7*time.Second))
	c.slowDown(fsync)
	return c.leader()
}

// neverElected is the time of an election that has no result after five minutes.
const neverElected = 5 * time.Minute

// measure returns the sorted times until a leader commits its first record, and then stays in office.
func (e electionCase) measure(t *testing.T, seeds uint64) (times []time.Duration) {
	for seed := range seeds {
		c := &cluster{world: sim.NewWorld(seed, sim.Options{}), kraft: 1, onDisk: true, fail: t.Fatalf}
		c.tune = func(cfg *Config) {
			cfg.ElectionTimeout = e.timeout
			cfg.FetchTimeout = 2 * e.timeout
		}
		c.add(e.begin.voters, 0)
		e.begin.run(c, e.fsync)
		times = append(times, c.awaitLastingLeader(10*e.timeout))
	}
	slices.Sort(times)
	return times
}

// awaitLastingLeader returns how long it takes until a new leader commits, which then leads for a term.
func (c *cluster) awaitLastingLeader(term time.Duration) time.Duration {
	began, old := c.world.Now(), c.leader()
	for c.world.RunUntil(began+neverElected-c.world.Now(), func() bool { return c.leads(old) }) {
		took, leader := c.world.Now()-began, c.leader()
		if !c.world.RunUntil(term, func() bool { return c.leader() != leader }) {
			return took
		}
	}
	return neverElected
}
