package replica

import (
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
)

// effectiveMinISR returns min.insync.replicas, capped at the number of replicas. The caller holds
// mu.
//
// Unlike in Kafka, the replicas that a reassignment is adding do not count. They would raise the minimum
// of a partition with few replicas, and stop its commits for the whole copy. They do count while there is
// an ELR, because the controller, which counts them, relies on its members missing no commit.
func (p *Partition) effectiveMinISR() int {
	replicas := len(p.state.Replicas)
	if len(p.state.ELR) == 0 {
		replicas -= len(p.state.Adding)
	}
	return min(int(p.minISR.Load()), replicas)
}

// maximalISRSize returns the size of the maximal ISR. While a change of the ISR awaits the
// controller's decision, that is the larger of the current and the proposed ISR, because the
// controller may have committed either. The caller holds mu.
func (p *Partition) maximalISRSize() int {
	p.followersMu.Lock()
	defer p.followersMu.Unlock()
	if p.pendingISR != nil {
		return max(len(p.pendingISR.isr), len(p.state.ISR))
	}
	return len(p.state.ISR)
}

// advanceHighWatermark raises the high watermark to the smallest log end offset in the maximal ISR
// (the ISR and any follower that is proposed to join it), and reports whether the high watermark
// moved. The caller holds mu for reading or writing, and this broker leads.
func (p *Partition) advanceHighWatermark() bool {
	p.followersMu.Lock()
	defer p.followersMu.Unlock()
	highWatermark := p.log.EndOffset()
	if slices.ContainsFunc(p.followers, func(f follower) bool { return f.logEnd != highWatermark }) {
		p.m.watchISR(p) // a follower is behind, so the next ISR check must look at this partition
	}
	if len(p.state.ISR) < p.effectiveMinISR() {
		return false // below min.insync.replicas, nothing is committed (KIP-966)
	}
	now := p.m.env.Monotonic
	for i := range p.followers {
		f := &p.followers[i]
		// Besides the maximal ISR, wait for a follower that is caught up and eligible to join. It
		// can join only at the high watermark, and under steady load it would never reach a high
		// watermark that did not wait for it.
		if f.logEnd < highWatermark && (f.inISR || f.joining ||
			f.logEnd >= 0 && now() >= f.mayJoinAt && f.isCaughtUp(highWatermark, now(), p.m.cfg.ReplicaLagMax) && p.isISREligible(f)) {
			highWatermark = f.logEnd
		}
	}
	if highWatermark <= p.log.HighWatermark() {
		return false
	}
	p.gate.Commit(highWatermark)
	p.log.SetHighWatermark(highWatermark)
	p.m.scheduleCheckpoint()
	return true
}

// advanceAndWake advances the high watermark if this broker leads, and wakes the requests that wait
// for the partition if it moved. The caller holds no lock.
func (p *Partition) advanceAndWake() {
	p.mu.RLock()
	moved := p.isLeader && !p.deleted && p.advanceHighWatermark()
	p.mu.RUnlock()
	if moved {
		p.wake()
	}
}

// isCaughtUp reports whether the follower has the leader's whole log, or had it at some time within
// the last lagMax.
func (f *follower) isCaughtUp(leaderEnd int64, now, lagMax time.Duration) bool {
	lastCaughtUp := max(f.lastCaughtUp, f.entry.lastCaughtUpWhileIdle())
	return leaderEnd == f.logEnd || now-lastCaughtUp <= lagMax && lastCaughtUp > 0
}

// updateFollower updates the leader's view of a follower from its fetch, which confirms that the
// follower has every record below the fetch offset. updateFollower rejects a fetch with an outdated
// broker epoch, and reports whether the high watermark or the low watermark may have moved. The
// caller holds mu for reading.
func (p *Partition) updateFollower(id int32, brokerEpoch int64, part *FetchPart, leaderEnd int64) (moved bool, err error) {
	offset, logStart, entry := part.confirmedOffset, part.LogStart, part.entry
	now := p.m.env.Monotonic()
	p.followersMu.Lock()
	i := slices.IndexFunc(p.followers, func(f follower) bool { return f.id == id })
	if i < 0 || max(p.followers[i].brokerEpoch, p.m.registeredBrokerEpoch(id)) > brokerEpoch && brokerEpoch >= 0 {
		p.followersMu.Unlock()
		return false, kerr.NotLeaderOrFollower
	}
	f := &p.followers[i]
	p.m.noteLag(f, leaderEnd, now)
	f.lastCaughtUp = max(f.lastCaughtUp, f.entry.lastCaughtUpWhileIdle())
	if entry != nil {
		f.entry = entry
	}
	switch {
	case offset >= leaderEnd:
		f.lastCaughtUp = max(f.lastCaughtUp, now)
	case offset >= f.lastFetchLeaderEnd: // it now has all that the leader had at its previous fetch
		f.lastCaughtUp = max(f.lastCaughtUp, f.lastFetch)
	}
	endMoved, startMoved := f.logEnd != offset, f.logStart != logStart
	f.brokerEpoch, f.logEnd, f.logStart = brokerEpoch, offset, logStart
	// A stream confirms far more often than a follower fetches. So a target that is not reached stays while
	// the records up to it are in flight, and while the partition waits for its turn.
	isInFlight := f.lastFetchLeaderEnd <= part.sentOffset
	awaitsTurn := !endMoved && leaderEnd > f.lastFetchLeaderEnd
	if offset >= f.lastFetchLeaderEnd || !isInFlight && !awaitsTurn {
		f.lastFetch, f.lastFetchLeaderEnd = now, leaderEnd
	}
	outsideISR := !f.inISR && !f.joining
	p.followersMu.Unlock()
	if outsideISR {
		p.maybeExpand(id)
	}
	return endMoved && p.advanceHighWatermark() || startMoved, nil
}

// lowWatermark returns the smallest log start offset among the live replicas and the ELR. Kafka leaves
// out a fenced member of the ELR, whose election then brings deleted records back. The caller holds mu,
// and this broker leads.
func (p *Partition) lowWatermark() int64 {
	low := p.log.StartOffset()
	if p.future != nil {
		low = min(low, p.future.StartOffset())
	}
	p.followersMu.Lock()
	defer p.followersMu.Unlock()
	for i := range p.followers {
		if f := &p.followers[i]; f.logStart < low && (p.m.isAlive(f.id) || slices.Contains(p.state.ELR, f.id)) {
			low = f.logStart
		}
	}
	p.deletedBelow = max(p.deletedBelow, low)
	return low
}

// checkCommitted reports whether an acks=all write whose records end before offset is complete, and
// with which error. As in Kafka, it checks leadership first, then the high watermark, and then the
// size of the ISR.
func (p *Partition) checkCommitted(offset int64) (complete bool, err error) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	switch {
	case p.log == nil && !p.deleted:
		return true, kerr.KafkaStorageError
	case p.deleted || !p.isLeader:
		return true, kerr.NotLeaderOrFollower
	case p.log.HighWatermark() < offset:
		return false, nil
	case p.maximalISRSize() < p.effectiveMinISR():
		return true, kerr.NotEnoughReplicasAfterAppend
	}
	return true, nil
}

type highWatermarkListener struct{ fn func(int64) }

// addListener registers fn to be called when the high watermark changes. Calls may be late,
// spurious or out of order, so fn should keep the largest value that it has seen.
func (p *Partition) addListener(fn func(int64)) (remove func()) {
	l := &highWatermarkListener{fn}
	// The list is copied on write, so that waking the partition can read it without a lock.
	updateListeners := func(edit func([]*highWatermarkListener) []*highWatermarkListener) {
		for {
			old := p.listeners.Load()
			var listeners []*highWatermarkListener
			if old != nil {
				listeners = slices.Clone(*old)
			}
			listeners = edit(listeners)
			if p.listeners.CompareAndSwap(old, &listeners) {
				return
			}
		}
	}
	updateListeners(func(listeners []*highWatermarkListener) []*highWatermarkListener { return append(listeners, l) })
	return func() {
		updateListeners(func(listeners []*highWatermarkListener) []*highWatermarkListener {
			return slices.DeleteFunc(listeners, func(x *highWatermarkListener) bool { return x == l })
		})
	}
}
