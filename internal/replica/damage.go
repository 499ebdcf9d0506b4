package replica

import (
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/replica/logcopy"
)

// This file holds the partition's share in finding and repairing damaged records. Package repair does
// the rest.

// AnyReplicaReader is the replica id of a Fetch that reads committed records from any replica, without
// being a follower. Kafka calls it the debugging consumer.
const AnyReplicaReader int32 = -2

// checkResend runs when committed records are sent to a follower. A follower that asks for the same
// records again may have rejected them for a wrong CRC, so the leader then checks them once. The caller
// holds mu for reading.
func (p *Partition) checkResend(log Log, id int32, offset int64, region Slice) {
	p.followersMu.Lock()
	isFirstResend := false
	if f := p.follower(id); f != nil {
		if f.sentOffset != offset {
			f.sentOffset, f.timesSent = offset, 0
		}
		f.timesSent++
		isFirstResend = f.timesSent == 2
	}
	p.followersMu.Unlock()
	if !isFirstResend {
		return
	}
	if b, err := region.Bytes(); err == nil {
		if size, _ := logcopy.ValidPrefix(b, log.EndOffset()); size < len(b) {
			log.ReportBadRead(offset)
		}
	}
}

// follower returns the leader's view of a follower, or nil. The caller holds followersMu.
func (p *Partition) follower(id int32) *follower {
	if i := slices.IndexFunc(p.followers, func(f follower) bool { return f.id == id }); i >= 0 {
		return &p.followers[i]
	}
	return nil
}

// StartOverRequest says why a follower must copy its log again.
type StartOverRequest struct {
	LeaderEpoch int32 // the request lapses with this epoch, because it rests on that leader's log
	Reason      string
	// DamagedOffset is an offset in the damaged range of the follower's log, or noDamage.
	DamagedOffset int64
	// KeepReason says why the old log must stay on disk after the copy, or is "".
	KeepReason string
}

const noDamage = -1

// RequestStartOver makes this follower ask its leader for permission to set its log aside and copy it
// again. The leader gives that once it has removed the follower from the ISR. nil withdraws the request.
func (p *Partition) RequestStartOver(request *StartOverRequest) {
	if p.startOverRequest.Store(request); request == nil {
		return
	}
	p.m.applyMu.Lock()
	defer p.m.applyMu.Unlock()
	if current, _ := p.m.Partition(p.Name()); current == p {
		p.m.updateFetcher(p, p.State()) // makes the fetcher send the partition again
	}
}

// WantsToStartOver reports whether RequestStartOver is in effect.
func (p *Partition) WantsToStartOver() bool { return p.startOverRequest.Load() != nil }

// grantedStartOver returns the argument of RequestStartOver if the response grants that request.
func (p *Partition) grantedStartOver(leaderEpoch int32, d *protocol.FetchResponsePartitionData) *StartOverRequest {
	request := p.startOverRequest.Load()
	if request == nil {
		return nil
	}
	if request.LeaderEpoch != leaderEpoch {
		p.startOverRequest.CompareAndSwap(request, nil)
		return nil
	}
	if notice, ok := d.CompactionNotice(); ok && notice.StartOver {
		return request
	}
	return nil
}

// rejoinDelay is how long a follower that may start over is kept out of the ISR. A delayed copy of an
// earlier fetch must not bring it back, now that its log may be empty.
const rejoinDelay = 5 * time.Second

// releaseFollower handles a fetch that asks to start over, and reports whether the follower may. If the
// ISR can spare the follower, it first proposes to remove it. The caller holds mu for reading.
func (p *Partition) releaseFollower(id int32) bool {
	p.followersMu.Lock()
	defer p.followersMu.Unlock()
	f := p.follower(id)
	others := slices.DeleteFunc(slices.Clone(p.state.ISR), func(member int32) bool { return member == id })
	switch {
	case f == nil || p.pendingISR != nil || len(others) < p.effectiveMinISR():
		return false
	case f.inISR:
		p.m.env.Logger().Info("Removing a damaged follower from the ISR so that it can copy the log again",
			"partition", p.Name(), "follower", id)
		p.propose(&pendingChange{isr: others, joining: NoLeader})
		return false
	}
	f.mayJoinAt = p.m.env.Monotonic() + rejoinDelay
	return true
}
