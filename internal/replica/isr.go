package replica

import (
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/replica/isr"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Package isr has the rules of the ISR. This file gives it its inputs, and carries its proposals to the controller.

// ISRChange is a leader's proposal for a new ISR (KIP-497).
type ISRChange struct {
	Partition                   TopicPartition
	TopicID                     uuid.UUID
	LeaderEpoch, PartitionEpoch int32
	ISR                         []BrokerEpoch
}

// BrokerEpoch identifies one registration of a broker.
type BrokerEpoch = isr.Member

// ISRResult is the partition's state after the controller has accepted an ISRChange.
type ISRResult = isr.Result

// updateFollower notes the position in a follower's fetch, and proposes to add the follower to the ISR if it
// may join. It rejects a fetch with an outdated broker epoch, and reports whether the high watermark or the
// low watermark may have moved. The caller holds mu for reading, and this broker leads.
func (p *Partition) updateFollower(id int32, brokerEpoch int64, part *FetchPart, leaderEnd int64) (moved bool, err error) {
	fetch := isr.Fetch{
		Follower: id, BrokerEpoch: brokerEpoch, LogStart: part.LogStart,
		Offset: part.confirmedOffset, SentTo: part.sentOffset, LeaderEnd: leaderEnd,
	}
	if part.entry != nil {
		fetch.Session = part.entry
	}
	p.isrMu.Lock()
	defer p.isrMu.Unlock()
	in := p.isrInput()
	if !p.leader.Accepts(fetch, in) {
		return false, kerr.NotLeaderOrFollower
	}
	p.onFollowerFetch(fetch, in)
	startMoved, endMoved := p.leader.OnFetch(fetch, in)
	if p.leader.MayJoin(id, in) && p.admitJoin(id) {
		p.propose(p.leader.Expand(id))
	}
	if endMoved {
		moved = p.commit(in)
	}
	return moved || startMoved, nil
}

// removeLagging proposes an ISR without the followers that have not caught up for replica.lag.time.max.ms,
// and returns them. The caller holds no lock.
func (p *Partition) removeLagging() (removed []int32) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	if !p.isLeader() {
		return nil
	}
	p.isrMu.Lock()
	defer p.isrMu.Unlock()
	lagging := p.leader.Lagging(p.isrInput())
	isProposed := p.shrink(lagging...)
	if !isProposed {
		return nil
	}
	for _, id := range lagging {
		p.logLaggingFollower(p.leader.Follower(id), p.log.current.EndOffset())
	}
	return lagging
}

// shrink proposes to remove followers from the ISR, unless another change is pending. The caller holds isrMu,
// and mu for reading.
func (p *Partition) shrink(ids ...int32) (isProposed bool) {
	change := p.leader.Shrink(ids...)
	if change != nil {
		p.propose(change)
	}
	return change != nil
}

// propose sends the pending change to the controller, for the first time or again. The caller holds isrMu.
func (p *Partition) propose(c *isr.Change) {
	request := ISRChange{
		Partition: p.Name(), TopicID: p.ID, LeaderEpoch: c.LeaderEpoch, PartitionEpoch: c.PartitionEpoch,
		ISR: c.Members(p.m.peers.BrokerEpoch()),
	}
	p.m.peers.AlterISR(request, func(result ISRResult, err error) {
		isAccepted := p.onProposalResult(c, result, err)
		if isAccepted {
			p.wake()
		}
	})
}

// onProposalResult handles the controller's response to a proposal. The caller holds no lock.
func (p *Partition) onProposalResult(c *isr.Change, result ISRResult, err error) (isAccepted bool) {
	if err != nil {
		p.m.Traffic.FailedISRUpdates.Add(1)
	}
	p.mu.Lock()
	defer p.unlock()
	if !p.isLeader() {
		return false
	}
	p.isrMu.Lock()
	defer p.isrMu.Unlock()
	outcome := p.leader.OnResponse(c, result, err, p.m.env.Monotonic())
	switch outcome {
	case isr.Refused, isr.Superseded:
		return false
	case isr.Undecided:
		p.propose(c)
		return false
	case isr.Expanded:
		p.m.Traffic.ISRExpands.Add(1)
	case isr.Shrunk:
		p.m.Traffic.ISRShrinks.Add(1)
	}
	p.state = p.leader.State()
	p.logISRResult()
	p.commit(p.isrInput())
	return true
}

// isrInput returns the surroundings of the tracker. The caller holds mu and isrMu, so the high watermark
// stands still until it has acted on the tracker's decision.
func (p *Partition) isrInput() isr.Input {
	log := p.log.current
	return isr.Input{
		Now:      p.m.env.Monotonic(),
		LogStart: log.StartOffset(), HighWatermark: log.HighWatermark(), LogEnd: log.EndOffset(),
		MinISR: int(p.minISR.Load()), LagMax: p.m.cfg.ReplicaLagMax, Brokers: brokers{p},
	}
}

// brokers implements isr.Brokers with the latest image.
type brokers struct{ p *Partition }

func (bs brokers) Epoch(id int32) int64 {
	if b := bs.p.m.Image().Cluster.Broker(id); b != nil {
		return b.Epoch
	}
	return isr.Unknown
}

func (bs brokers) IsAlive(id int32) bool { return bs.p.m.isAlive(id) }

func (bs brokers) CanServe(id int32) bool {
	b := bs.p.m.Image().Cluster.Broker(id)
	return b != nil && !b.Fenced && !b.InControlledShutdown && !bs.p.isOfflineOn(id)
}
