package raft

import (
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft/quorumstate"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/uuid"
)

func (p *peer) slowDown(fsync time.Duration) {
	p.node.Disk().SetFaults(sim.DiskFaults{MinSync: fsync, MaxSync: fsync + fsync/100})
}

// The two survivors of three voters elect a leader, although an fsync takes most of an election timeout.
func TestElectionBesideASlowDisk(t *testing.T) {
	for timeout, fsync := range map[time.Duration]time.Duration{500 * time.Millisecond: 300 * time.Millisecond, time.Second: 800 * time.Millisecond} {
		for seed := range uint64(5) {
			c := &cluster{world: sim.NewWorld(seed, sim.Options{}), kraft: 1, onDisk: true, fail: t.Fatalf}
			c.tune = func(cfg *Config) { cfg.ElectionTimeout, cfg.FetchTimeout = timeout, 2*timeout }
			c.add(3, 0)
			for _, p := range c.peers {
				p.start()
			}
			c.world.RunFor(10 * time.Second)
			old := c.leader()
			for _, p := range c.peers {
				p.slowDown(fsync)
			}
			old.node.Freeze()
			if !c.world.RunUntil(120*timeout, func() bool { return c.leads(old) }) {
				t.Errorf("seed %d: no leader with fsyncs of %v and an election timeout of %v", seed, fsync, timeout)
			}
		}
	}
}

// A voter stores a later epoch before it responds, and needs one write for that and its vote.
func TestVoteTakesOneWrite(t *testing.T) {
	const fsync = 100 * time.Millisecond
	for name, test := range map[string]struct {
		change    func(*protocol.VoteRequestPartitionData)
		isGranted bool
		voted     int32
	}{
		"granted":           {func(*protocol.VoteRequestPartitionData) {}, true, 9},
		"pre-vote":          {func(p *protocol.VoteRequestPartitionData) { p.PreVote = true }, true, NoNode},
		"shorter log":       {func(p *protocol.VoteRequestPartitionData) { p.LastOffsetEpoch = 0 }, false, NoNode},
		"another directory": {func(p *protocol.VoteRequestPartitionData) { p.VoterDirectoryId = uuid.UUID{7} }, false, NoNode},
	} {
		t.Run(name, func(t *testing.T) {
			c, run := earlyCluster(t, 1, 3, 0)
			voter := c.peers[c.leader().id%3]
			voter.slowDown(fsync)
			ballot := protocol.VoteRequestPartitionData{ReplicaId: 9, ReplicaEpoch: 50, LastOffsetEpoch: 49}
			test.change(&ballot)
			req := &protocol.VoteRequest{VoterId: voter.id, Topics: []protocol.VoteRequestTopicData{
				{TopicName: Topic, Partitions: []protocol.VoteRequestPartitionData{ballot}},
			}}
			asked, hasResponded := c.world.Now(), false
			voter.q.Vote(&rpc.Context{APIVersion: 2}, req, func(resp *protocol.VoteResponse) {
				hasResponded = true
				if fsyncs := (c.world.Now() - asked) / fsync; fsyncs != 2 {
					t.Errorf("the response took %d fsyncs", fsyncs)
				}
				stored, err := quorumstate.Read(voter.node.FS(), voter.cfg.LogDir())
				isGranted := resp.Topics[0].Partitions[0].VoteGranted
				if err != nil || stored.Epoch != 50 || stored.Voted.ID != test.voted || isGranted != test.isGranted {
					t.Errorf("granted is %t, and the voter has stored %+v: %v", isGranted, stored, err)
				}
				if unsynced := strings.Join(voter.node.Disk().Unsynced(), " "); strings.Contains(unsynced, quorumstate.FileName) {
					t.Errorf("not fsynced: %s", unsynced)
				}
				if left := voter.q.state.(*unattachedState).timer.deadline - voter.node.Monotonic(); left != voter.q.state.(*unattachedState).timer.length {
					t.Errorf("only %v of the new election timeout is left", left)
				}
			})
			if !run(time.Second, func() bool { return hasResponded }) {
				t.Error("no response")
			}
		})
	}
}

// A voter that keeps losing its pre-votes has nothing new to store.
func TestLostPreVoteWritesNothing(t *testing.T) {
	c, run := earlyCluster(t, 1, 3, 0)
	voter := c.peers[c.leader().id%3]
	for _, p := range c.peers {
		if p != voter {
			p.node.Freeze()
		}
	}
	voter.node.Disk().SetFaults(sim.DiskFaults{SyncError: 1})
	run(time.Minute, nil)
	if voter.fault != nil {
		t.Error(voter.fault)
	}
}
