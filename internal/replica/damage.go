package replica

import (
	"time"

	"github.com/ottla-io/ottla/internal/replica/logcopy"
)

// This file holds the partition's share in finding and repairing damaged records. Package repair does
// the rest.

// resends has, for each follower, the last fetch offset below the high watermark for which it got records.
type resends map[int32]resend

type resend struct{ offset, times int64 }

// count returns how often in a row a follower has now been sent the records at offset.
func (rs *resends) count(id int32, offset int64) int64 {
	if *rs == nil {
		*rs = resends{}
	}
	r := (*rs)[id]
	if r.offset != offset {
		r = resend{offset: offset}
	}
	r.times++
	(*rs)[id] = r
	return r.times
}

// checkResend runs when committed records are sent to a follower. A follower that asks for the same
// records again may have rejected them for a wrong CRC, so the leader then checks them once. The caller
// holds mu for reading.
func (p *Partition) checkResend(log Log, id int32, offset int64, region Slice) {
	p.isrMu.Lock()
	times := p.leader.ext.resends.count(id, offset)
	p.isrMu.Unlock()
	if times != 2 {
		return
	}
	if b, err := region.Bytes(); err == nil {
		if size, _ := logcopy.ValidPrefix(b, log.EndOffset()); size < len(b) {
			log.ReportBadRead(offset)
		}
	}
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
	p.ext.healing.startOverRequest.Store(request)
	if request == nil {
		return
	}
	p.m.applyMu.Lock()
	defer p.m.applyMu.Unlock()
	if current, _ := p.m.Partition(p.Name()); current == p {
		p.m.updateFetcher(p, p.State()) // makes the fetcher send the partition again
	}
}

// WantsToStartOver reports whether RequestStartOver is in effect.
func (p *Partition) WantsToStartOver() bool { return p.ext.healing.startOverRequest.Load() != nil }

// grantedStartOver returns the argument of RequestStartOver if the leader's notice grants that request. The caller
// holds mu for reading.
func (p *Partition) grantedStartOver(isGranted bool) *StartOverRequest {
	request := p.ext.healing.startOverRequest.Load()
	if request == nil {
		return nil
	}
	if request.LeaderEpoch != p.state.LeaderEpoch {
		p.ext.healing.startOverRequest.CompareAndSwap(request, nil)
		return nil
	}
	if isGranted {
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
	p.isrMu.Lock()
	defer p.isrMu.Unlock()
	in := p.isrInput()
	switch {
	case p.leader.Pending() != nil || !p.leader.CanSpare(id, in):
		return false
	case p.leader.InISR(id):
		p.m.env.Logger().Info("Removing a damaged follower from the ISR so that it can copy the log again",
			"partition", p.Name(), "follower", id)
		p.shrink(id)
		return false
	}
	p.leader.HoldOut(id, in.Now+rejoinDelay)
	return true
}
