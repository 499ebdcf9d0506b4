package replica

import (
	"errors"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/uuid"
)

// ISRChange is a leader's proposal for a new ISR (KIP-497).
type ISRChange struct {
	Partition                   TopicPartition
	TopicID                     uuid.UUID
	LeaderEpoch, PartitionEpoch int32
	ISR                         []BrokerEpoch
}

// BrokerEpoch identifies one registration of a broker. The controller does not check an epoch of -1
// (KIP-903).
type BrokerEpoch struct {
	ID    int32
	Epoch int64
}

// ISRResult is the partition's state after the controller has accepted an ISRChange.
type ISRResult struct {
	LeaderEpoch, PartitionEpoch int32
	ISR                         []int32
}

// pendingChange is a proposed ISR on which the controller's decision is not known yet. Until the
// decision arrives, the leader uses the maximal ISR, which is the union of the old and the proposed
// ISR. The high watermark thus already waits for a joining replica, and still waits for a leaving
// one.
type pendingChange struct {
	isr     []int32
	joining int32 // the broker that is added, or NoLeader (-1) if the change shrinks the ISR
}

// maybeExpand proposes to add a follower to the ISR if it has reached both the high watermark and
// the start offset of the current leader epoch. The caller holds mu for reading, and this broker
// leads.
func (p *Partition) maybeExpand(id int32) {
	p.followersMu.Lock()
	defer p.followersMu.Unlock()
	i := slices.IndexFunc(p.followers, func(f follower) bool { return f.id == id })
	if i < 0 || p.pendingISR != nil {
		return
	}
	f := &p.followers[i]
	if f.inISR || f.logEnd < p.log.HighWatermark() || f.logEnd < p.epochStartOffset || !p.isISREligible(f) {
		return
	}
	if 0 <= f.logStart && f.logStart < min(p.deletedBelow, p.log.StartOffset()) {
		return // it was away during a deletion, which its election would undo; the next response tells it
	}
	if p.m.env.Monotonic() < f.mayJoinAt || p.joinRemovesLeader(id) && !p.drainForReassignment(f) {
		return
	}
	f.joining = true
	p.propose(&pendingChange{isr: append(slices.Clone(p.state.ISR), id), joining: id})
}

// isISREligible reports whether a follower may join an ISR: its broker is unfenced, is not shutting
// down, and is registered with the epoch that its fetch carried (KIP-903), and its directory is online.
func (p *Partition) isISREligible(f *follower) bool {
	b := p.m.img.Load().Cluster.Broker(f.id)
	return b != nil && !b.Fenced && !b.InControlledShutdown && (f.brokerEpoch == -1 || f.brokerEpoch == b.Epoch) &&
		!p.m.isRefused(f) && !p.isOfflineOn(f.id)
}

// registeredBrokerEpoch returns a broker's epoch in the metadata, or -1 if it is not registered.
func (m *Manager) registeredBrokerEpoch(id int32) int64 {
	if b := m.img.Load().Cluster.Broker(id); b != nil {
		return b.Epoch
	}
	return -1
}

// maybeShrink proposes an ISR without the followers that have not caught up for
// replica.lag.time.max.ms. It notes them in removals.
func (p *Partition) maybeShrink(now time.Duration, removals isrRemovals) {
	if p.proposeShrink(now, removals) {
		// The high watermark also waits for caught-up followers outside the ISR. One of those may
		// have fallen behind by now, which lets the high watermark advance.
		p.advanceAndWake()
	}
}

// proposeShrink does the part of maybeShrink that needs the locks. It proposes nothing while
// another change is pending. Its result does not say whether it proposed a change, but whether this
// broker leads and has followers.
func (p *Partition) proposeShrink(now time.Duration, removals isrRemovals) (leadsFollowers bool) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	if !p.isLeader || p.deleted {
		return false
	}
	p.followersMu.Lock()
	defer p.followersMu.Unlock()
	if p.pendingISR != nil {
		return true
	}
	end := p.log.EndOffset()
	isr := slices.Clone(p.state.ISR)
	for i := range p.followers {
		if f := &p.followers[i]; f.inISR && !f.isCaughtUp(end, now, p.m.cfg.ReplicaLagMax) {
			isr = slices.DeleteFunc(isr, func(id int32) bool { return id == f.id })
			removals[f.id] = append(removals[f.id], p.Name())
			p.logLaggingFollower(f, end)
		}
	}
	if len(isr) < len(p.state.ISR) {
		p.propose(&pendingChange{isr: isr, joining: NoLeader})
	}
	return len(p.followers) > 0
}

// propose makes c the pending change and sends it to the controller. The caller holds followersMu,
// and mu for reading.
func (p *Partition) propose(c *pendingChange) {
	p.pendingISR = c
	p.sendProposal(c)
}

// sendProposal sends the pending change, for the first time or again.
func (p *Partition) sendProposal(c *pendingChange) {
	request := ISRChange{
		Partition: p.Name(), TopicID: p.ID, LeaderEpoch: p.state.LeaderEpoch, PartitionEpoch: p.state.PartitionEpoch,
	}
	for _, id := range c.isr {
		request.ISR = append(request.ISR, BrokerEpoch{id, p.brokerEpochForProposal(id)})
	}
	p.m.peers.AlterISR(request, func(result ISRResult, err error) { p.onProposalResult(c, result, err) })
}

// brokerEpochForProposal returns the broker epoch to send for a member of a proposed ISR: this
// broker's own epoch, or the epoch in the follower's last fetch. It returns -1 if that is unknown.
func (p *Partition) brokerEpochForProposal(id int32) int64 {
	if id == p.m.cfg.NodeID {
		return p.m.peers.BrokerEpoch()
	}
	for i := range p.followers {
		if p.followers[i].id == id {
			return p.followers[i].brokerEpoch
		}
	}
	return -1
}

// onProposalResult handles the controller's response to the proposal c. It ignores the response if
// c is no longer pending, which happens when newer metadata arrives first.
func (p *Partition) onProposalResult(c *pendingChange, result ISRResult, err error) {
	accepted := false
	p.mu.Lock()
	p.followersMu.Lock()
	stillPending := p.pendingISR == c && p.isLeader && !p.deleted
	if err != nil {
		p.m.Traffic.FailedISRUpdates.Add(1)
	}
	switch {
	case !stillPending:
	case err == nil && result.LeaderEpoch == p.state.LeaderEpoch && result.PartitionEpoch >= p.state.PartitionEpoch:
		p.pendingISR = nil
		if c.joining == NoLeader {
			p.m.Traffic.ISRShrinks.Add(1)
		} else {
			p.m.Traffic.ISRExpands.Add(1)
		}
		// The response does not say whether the replicas that have left are now in the ELR.
		p.state.ELR = slices.DeleteFunc(slices.Concat(p.state.ELR, p.state.ISR), func(id int32) bool {
			return slices.Contains(result.ISR, id)
		})
		p.state.ISR, p.state.PartitionEpoch = result.ISR, result.PartitionEpoch
		for i := range p.followers {
			f := &p.followers[i]
			f.inISR, f.joining = slices.Contains(result.ISR, f.id), false
		}
		accepted = true
		p.logISRResult()
	case err == nil || isStaleMetadata(err):
		// The controller has newer state than this broker. The change stays pending, which blocks
		// further proposals, until the new metadata arrives.
	case errors.Is(err, kerr.OperationNotAttempted) || errors.Is(err, kerr.IneligibleReplica):
		// The controller has certainly not applied the change.
		p.pendingISR = nil
		for i := range p.followers {
			f := &p.followers[i]
			if f.joining && errors.Is(err, kerr.IneligibleReplica) {
				f.onRefusal(p.m.env.Monotonic())
			}
			f.joining = false
		}
	default:
		p.sendProposal(c) // the outcome is unknown, so retry
	}
	p.followersMu.Unlock()
	if accepted {
		p.advanceHighWatermark()
	}
	p.mu.Unlock()
	if accepted {
		p.wake()
	}
}

// isStaleMetadata reports whether an error means that the controller has newer metadata than this
// broker.
func isStaleMetadata(err error) bool {
	for _, target := range []error{
		kerr.UnknownTopicOrPartition, kerr.UnknownTopicId, kerr.FencedLeaderEpoch,
		kerr.InvalidUpdateVersion, kerr.InvalidRequest, kerr.NewLeaderElected,
	} {
		if errors.Is(err, target) {
			return true
		}
	}
	return false
}
