package raft

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/protocol"
)

// settledCluster returns three voters and a broker.
func settledCluster(t *testing.T, kraft int16, disks byte) *cluster {
	c := &cluster{world: sim.NewWorld(1, sim.Options{}), kraft: kraft, disks: disks, fail: t.Fatalf}
	c.add(3, 1)
	for _, p := range c.peers {
		p.start()
	}
	c.world.RunFor(10 * time.Second)
	return c
}

// fetchAfterUpgrade returns the Fetch of a broker that has the records of an upgrade of kraft.version.
func fetchAfterUpgrade(t *testing.T, isCommitted bool) *protocol.FetchRequest {
	c := settledCluster(t, 0, 0)
	leader, broker := c.leader(), c.peers[3]
	for _, p := range c.peers[:3] {
		if p != leader && !isCommitted {
			p.kill()
		}
	}
	if err := leader.q.UpgradeKRaftVersion(leader.q.election.Epoch, 1, false); err != nil {
		t.Fatal(err)
	}
	c.world.RunFor(time.Second)
	broker.kill()
	broker.restart() // so only the stored high watermark tells what is committed
	if !c.world.RunUntil(time.Second, func() bool { return broker.q != nil }) || !broker.q.history.Latest().VotersInLog {
		t.Fatal("the broker lacks the upgrade")
	}
	req := &protocol.FetchRequest{}
	req.SetKnownVoters(broker.q.knownVoters())
	return req
}

func TestOnlyStaticVotersAdmitAnUpgradeThatMayBeUndone(t *testing.T) {
	committed, uncommitted := fetchAfterUpgrade(t, true), fetchAfterUpgrade(t, false)
	const sameDisks, otherDisks = 0, 1
	for _, test := range []struct {
		name      string
		req       *protocol.FetchRequest
		kraft     int16
		disks     byte
		isRefused bool
	}{
		{"the upgrade was undone", uncommitted, 0, sameDisks, false},
		{"the upgrade was undone, and the voter has a new disk", uncommitted, 0, otherDisks, false},
		{"static voters have lost their metadata logs", committed, 0, sameDisks, true},
		{"static voters have lost their disks", committed, 0, otherDisks, true},
		{"a dynamic quorum was founded anew, and the broker has lost its high watermark", uncommitted, 1, otherDisks, true},
	} {
		c := settledCluster(t, test.kraft, test.disks)
		position := &protocol.FetchRequestFetchPartition{FetchOffset: 3, LastFetchedEpoch: 1}
		if got := c.leader().q.followsEarlierQuorum(test.req, position); got != test.isRefused {
			t.Errorf("%s: the leader refuses the broker: %t", test.name, got)
		}
	}
}
