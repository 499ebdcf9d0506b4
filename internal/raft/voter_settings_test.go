package raft

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env/sim"
)

func TestAStaticVoterDoesNotStartWithoutItsVoters(t *testing.T) {
	const staticSeed = 2
	c, run := earlyCluster(t, staticSeed, 3, 1)
	var failures []string
	c.fail = func(format string, args ...any) { failures = append(failures, fmt.Sprintf(format, args...)) }
	voter, observer := c.peers[0], c.peers[3]
	c.tune = func(cfg *Config) { cfg.StaticVoters = nil }
	for _, p := range []*peer{voter, observer} {
		p.kill()
		p.restart()
	}
	run(time.Second, nil)
	if voter.q != nil || observer.q == nil || len(failures) != 1 || !strings.Contains(failures[0], "features upgrade --feature kraft.version=1") {
		t.Fatalf("the voter runs: %t, the observer runs: %t, failures: %q", voter.q != nil, observer.q != nil, failures)
	}
	c.tune = nil
	voter.kill()
	voter.restart()
	run(time.Second, nil)
	if voter.q == nil || !voter.q.isVoter() {
		t.Errorf("with its earlier settings it does not vote: %q", failures)
	}
}

func TestAControllerIsJoiningUntilItsVoterSetIsCommitted(t *testing.T) {
	for _, autoJoins := range []bool{true, false} {
		c := &cluster{world: sim.NewWorld(1, sim.Options{}), kraft: 1, onDisk: true, standbys: 1, fail: t.Fatalf}
		c.tune = func(cfg *Config) { cfg.AutoJoin = cfg.Voter && autoJoins }
		c.add(1, 1)
		for _, p := range c.peers {
			p.start()
		}
		founder := c.peers[0]
		broker := c.peers[1]
		standby := c.peers[2]
		hasFetched := func() bool { return standby.q != nil && standby.q.HighWatermark() > 0 }
		if !c.world.RunUntil(time.Minute, hasFetched) || standby.q.IsJoining() != autoJoins {
			t.Fatalf("with auto-join %t, a new controller is joining: %t", autoJoins, standby.q.IsJoining())
		}
		hasJoined := c.world.RunUntil(time.Minute, func() bool { return !standby.q.IsJoining() })
		isCommitted := founder.q.history.WasVoter(standby.cfg.key(), founder.q.highWatermark)
		if !hasJoined || isCommitted != autoJoins || founder.q.IsJoining() || broker.q.IsJoining() {
			t.Errorf("with auto-join %t: has joined %t, is a committed voter %t", autoJoins, hasJoined, isCommitted)
		}
	}
}
