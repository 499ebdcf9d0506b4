package replica

import (
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
)

// effectiveMinISR returns min.insync.replicas, capped at the number of replicas. The caller holds
// mu.
func (p *Partition) effectiveMinISR() int {
	return min(int(p.minISR.Load()), len(p.state.Replicas))
}

// maximalISRSize returns the size of the largest ISR that the controller may have committed. The
// caller holds mu.
func (p *Partition) maximalISRSize() int {
	p.followersMu.Lock()
	defer p.followersMu.Unlock()
	if p.pendingISR != nil {
		return max(len(p.pendingISR.isr), len(p.state.ISR))
	}
	return len(p.state.ISR)
}

// advanceHighWatermark raises the high watermark to the smallest log end offset in the maximal ISR,
// and reports whether it moved. The caller holds mu, at least shared, and this broker leads.
func (p *Partition) advanceHighWatermark() bool {
	p.followersMu.Lock()
	defer p.followersMu.Unlock()
	highWatermark := p.log.EndOffset()
	if slices.ContainsFunc(p.followers, func(f follower) bool { return f.logEnd != highWatermark }) {
		p.m.watchISR(p)
	}
	if len(p.state.ISR) < p.effectiveMinISR() {
		return false // below min.insync.replicas, nothing is committed (KIP-966)
	}
	now := p.m.env.Monotonic
	for i := range p.followers {
		f := &p.followers[i]
		// Also wait for a follower that is close to joining the ISR. Otherwise, under steady load,
		// it would never reach the high watermark.
		if f.logEnd < highWatermark && (f.inISR || f.joining ||
			f.logEnd >= 0 && f.isCaughtUp(highWatermark, now(), p.m.cfg.ReplicaLagMax) && p.m.isISREligible(f)) {
			highWatermark = f.logEnd
		}
	}
	if highWatermark <= p.log.HighWatermark() {
		return false
	}
	p.log.SetHighWatermark(highWatermark)
	p.m.scheduleCheckpoint()
	return true
}

// advanceAndWake advances the high watermark and wakes its waiters. The caller holds no lock.
func (p *Partition) advanceAndWake() {
	p.mu.RLock()
	moved := p.isLeader && !p.deleted && p.advanceHighWatermark()
	p.mu.RUnlock()
	if moved {
		p.wake()
	}
}

// isCaughtUp reports whether the follower has the leader's whole log, or had it within lagMax.
func (f *follower) isCaughtUp(leaderEnd int64, now, lagMax time.Duration) bool {
	lastCaughtUp := max(f.lastCaughtUp, f.entry.lastIdle())
	return leaderEnd == f.logEnd || now-lastCaughtUp <= lagMax && lastCaughtUp > 0
}

// updateFollower records a follower's fetch, which confirms every record below offset. It rejects a
// fetch from an earlier incarnation of the follower, and reports whether the high watermark or the
// low watermark may have moved. The caller holds mu shared.
func (p *Partition) updateFollower(
	id int32, brokerEpoch, offset, logStart, leaderEnd int64, entry *sessionPartition,
) (moved bool, err error) {
	now := p.m.env.Monotonic()
	p.followersMu.Lock()
	i := slices.IndexFunc(p.followers, func(f follower) bool { return f.id == id })
	if i < 0 || max(p.followers[i].brokerEpoch, p.m.epochOf(id)) > brokerEpoch && brokerEpoch >= 0 {
		p.followersMu.Unlock()
		return false, kerr.NotLeaderOrFollower
	}
	f := &p.followers[i]
	f.lastCaughtUp = max(f.lastCaughtUp, f.entry.lastIdle())
	if entry != nil {
		f.entry = entry
	}
	switch {
	case offset >= leaderEnd:
		f.lastCaughtUp = max(f.lastCaughtUp, now)
	case offset >= f.lastFetchLeaderEnd:
		f.lastCaughtUp = max(f.lastCaughtUp, f.lastFetch)
	}
	endMoved, startMoved := f.logEnd != offset, f.logStart != logStart
	f.brokerEpoch, f.logEnd, f.logStart = brokerEpoch, offset, logStart
	f.lastFetch, f.lastFetchLeaderEnd = now, leaderEnd
	outsideISR := !f.inISR && !f.joining
	p.followersMu.Unlock()
	if outsideISR {
		p.maybeExpand(id)
	}
	return endMoved && p.advanceHighWatermark() || startMoved, nil
}

// lowWatermark returns the smallest log start offset among the live replicas. The caller holds mu,
// and this broker leads.
func (p *Partition) lowWatermark() int64 {
	low := p.log.StartOffset()
	if p.future != nil {
		low = min(low, p.future.StartOffset())
	}
	p.followersMu.Lock()
	defer p.followersMu.Unlock()
	for i := range p.followers {
		if f := &p.followers[i]; f.logStart < low && p.m.isAlive(f.id) {
			low = f.logStart
		}
	}
	return low
}

// checkCommitted reports whether an acks=all write that ends before offset has an outcome, and its
// error. As in Kafka, it checks leadership, then the high watermark, then the size of the ISR.
func (p *Partition) checkCommitted(offset int64) (bool, error) {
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

// addListener registers fn for changes of the high watermark. Calls may be late, spurious or out of
// order, so fn should keep the largest value.
func (p *Partition) addListener(fn func(int64)) (remove func()) {
	l := &highWatermarkListener{fn}
	change := func(edit func([]*highWatermarkListener) []*highWatermarkListener) {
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
	change(func(listeners []*highWatermarkListener) []*highWatermarkListener { return append(listeners, l) })
	return func() {
		change(func(listeners []*highWatermarkListener) []*highWatermarkListener {
			return slices.DeleteFunc(listeners, func(x *highWatermarkListener) bool { return x == l })
		})
	}
}
