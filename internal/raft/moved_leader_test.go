package raft

import (
	"slices"
	"testing"
	"time"
)

// A node can get its leader's earlier address from a peer with an outdated voter set.
func TestAFollowerLearnsItsLeadersAddressFromTheLeader(t *testing.T) {
	const dynamicSeed = 1
	for _, test := range []struct{ isVoter, isSilent bool }{{true, false}, {true, true}, {false, false}, {false, true}} {
		c, run := earlyCluster(t, dynamicSeed, 3, 1)
		leader := c.leader()
		follower := c.peers[slices.IndexFunc(c.peers, func(p *peer) bool { return p != leader && p.voter == test.isVoter })]
		current := c.endpoint(leader.id)
		earlier := Endpoint{Name: current.Name, Host: "earlier", Port: current.Port}
		c.world.NewNode(earlier.Host)
		if test.isSilent {
			c.world.Cut(follower.name, earlier.Host)
		}
		follower.q.leaderEndpoints = []Endpoint{earlier}
		follower.q.cfg.Bootstrap = []string{current.Address()} // an observer gets no BeginQuorumEpoch
		if test.isVoter {
			follower.q.cfg.Bootstrap = []string{earlier.Address()}
		}
		run(10*time.Second, nil)
		told, _ := follower.q.leaderEndpoint()
		if f, ok := follower.q.state.(*followerState); !ok || f.failures > 0 || told != current || c.leader() != leader {
			t.Errorf("%+v: %s is %s, and tells others that the leader is at %s", test, follower.name, stateOf(follower.q), told.Address())
		}
	}
}

func TestAnOutdatedPeerDoesNotReplaceAnAddressBeforeItIsTried(t *testing.T) {
	const dynamicSeed = 1
	c, run := earlyCluster(t, dynamicSeed, 3, 1)
	leader, observer := c.leader(), c.peers[3]
	current := c.endpoint(leader.id)
	earlier := Endpoint{Name: current.Name, Host: current.Host, Port: current.Port + 1}
	observer.q.leaderEndpoints = []Endpoint{earlier}
	observer.q.cfg.Bootstrap = []string{earlier.Address()}
	run(3*time.Second, nil)
	for _, reported := range []Endpoint{current, earlier} {
		observer.q.updateLeaderEndpoints(leader.id, leader.q.election.Epoch, []Endpoint{reported})
	}
	if got := observer.q.leaderAddress(); got != current.Address() {
		t.Errorf("the next fetch goes to %s", got)
	}
}
