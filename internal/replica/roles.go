package replica

import (
	"fmt"

	"github.com/ottla-io/ottla/internal/replica/isr"
)

// leadership is the state that a replica has only while it leads. Partition.isrMu guards it.
type leadership struct {
	isr.Tracker
	ext leaderExtensions
}

// isLeader reports whether the metadata names this broker as the leader, and its log is online. Every client
// append happens while that is so, and carries state.LeaderEpoch, so an epoch has at most one writer. The
// caller holds mu or isrMu.
func (p *Partition) isLeader() bool { return p.leader != nil }

// applyState makes the replica leader or follower, as the metadata says, and reports whether the
// leader epoch is new. log is given on the first call only, and is nil if it could not be opened.
//
// minISR is from the same metadata as s, and takes effect with it. Otherwise the leader could commit with a smaller
// ISR by a minimum that has been raised, or with a leadership that has ended by one that has been lowered.
func (p *Partition) applyState(s State, minISR int, log Log) (newEpoch bool) {
	p.mu.Lock()
	defer p.unlock()
	if !s.Replaces(&p.state) {
		return false
	}
	p.minISR.Store(int32(minISR))
	if log != nil {
		p.log.set(log)
	}
	newEpoch = s.LeaderEpoch > p.state.LeaderEpoch || p.isNew()
	if newEpoch {
		p.beforeEpoch(s)
	}
	p.enterState(s, newEpoch)
	return newEpoch
}

// isNew reports whether the replica has yet to enter its first state. The caller holds mu.
func (p *Partition) isNew() bool { return p.state.PartitionEpoch < 0 }

// enterState takes the role that a state gives this broker. The caller holds Manager.applyMu and mu.
func (p *Partition) enterState(s State, newEpoch bool) {
	p.state = s
	if s.Leader == p.m.cfg.NodeID && p.log.isOnline() {
		p.lead()
	} else {
		p.resign()
	}
	p.onRole(newEpoch)
	if !p.isLeader() {
		return
	}
	if newEpoch {
		p.startEpoch()
	}
	p.advanceHighWatermark()
}

// lead starts to track the followers, or goes on in the new state. The caller holds mu.
func (p *Partition) lead() {
	p.isrMu.Lock()
	defer p.isrMu.Unlock()
	if p.leader == nil {
		p.leader = new(leadership)
	}
	p.leader.Apply(p.state, p.isrInput())
}

// resign forgets the followers and the pending change of the ISR. The caller holds mu.
func (p *Partition) resign() {
	p.isrMu.Lock()
	defer p.isrMu.Unlock()
	p.leader = nil
}

// startEpoch stores the epoch's start offset before the epoch has any records, because followers may
// already ask where the previous epoch ends (KIP-279). The caller holds mu.
func (p *Partition) startEpoch() {
	if err := p.log.current.AssignEpochStart(p.state.LeaderEpoch, p.leader.EpochStart()); err != nil {
		p.logEpochFailure(err)
	}
}

// goOffline drops the replica's log and its leadership, and completes the requests that wait for it.
func (p *Partition) goOffline() {
	p.mu.Lock()
	p.log.set(nil)
	p.resign()
	p.unlock()
	p.wake()
}

// stop takes the replica out of service for good, and completes the requests that wait for it.
func (p *Partition) stop() {
	p.mu.Lock()
	p.log.stop()
	p.resign()
	p.onStop()
	p.unlock()
	p.wake()
}

// unlock releases the write lock of mu, under which alone the role, the state and the log change.
func (p *Partition) unlock() {
	defer p.mu.Unlock()
	p.checkInvariants()
}

// checkInvariants stops the node if the role, the state and the log contradict each other.
func (p *Partition) checkInvariants() {
	require := func(holds bool, invariant string) {
		if !holds {
			panic(fmt.Sprintf("replica: broken invariant of %s: %s; state %+v, log state %d", p.Name(), invariant, p.state, p.log.state))
		}
	}
	require(p.log.isStopped() || p.log.isOnline() == (p.log.current != nil), "exactly an online replica has a log")
	require(p.isLeader() == (p.state.Leader == p.m.cfg.NodeID && p.log.isOnline()), "exactly the elected replica leads, if it is online")
	if p.isLeader() {
		require(p.leader.State().PartitionEpoch == p.state.PartitionEpoch, "the tracker has the partition's state")
	}
}
