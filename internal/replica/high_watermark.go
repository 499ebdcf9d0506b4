package replica

import (
	"slices"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/replica/isr"
)

// advanceHighWatermark raises the high watermark as far as isr.Tracker.HighWatermark allows, and reports
// whether it moved. The caller holds mu for reading or writing, and this broker leads.
func (p *Partition) advanceHighWatermark() bool {
	p.isrMu.Lock()
	defer p.isrMu.Unlock()
	return p.commit(p.isrInput())
}

// commit is advanceHighWatermark for a caller that holds isrMu too.
func (p *Partition) commit(in isr.Input) (moved bool) {
	if p.leader.AnyBehind(in.LogEnd) {
		p.m.watchISR(p)
	}
	highWatermark := p.leader.HighWatermark(in)
	if highWatermark == in.HighWatermark {
		return false
	}
	p.onCommit(highWatermark)
	p.log.current.SetHighWatermark(highWatermark)
	p.m.scheduleCheckpoint()
	return true
}

// advanceAndWake advances the high watermark if this broker leads, and wakes the requests that wait
// for the partition if it moved. The caller holds no lock.
func (p *Partition) advanceAndWake() {
	p.mu.RLock()
	moved := p.isLeader() && p.advanceHighWatermark()
	p.mu.RUnlock()
	if moved {
		p.wake()
	}
}

// checkCommitted reports whether an acks=all write whose records end before offset is complete, and
// with which error. As in Kafka, it checks leadership first, then the high watermark, and then the
// size of the ISR.
func (p *Partition) checkCommitted(offset int64) (complete bool, err error) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	switch {
	case p.log.state == logOffline || p.log.state == logLent:
		return true, kerr.KafkaStorageError
	case !p.isLeader():
		return true, kerr.NotLeaderOrFollower
	case p.log.current.HighWatermark() < offset:
		return false, nil
	case p.maximalISRSize() < p.effectiveMinISR():
		return true, kerr.NotEnoughReplicasAfterAppend
	}
	return true, nil
}

// effectiveMinISR returns the min.insync.replicas that applies to the partition. The caller holds mu.
func (p *Partition) effectiveMinISR() int { return p.state.EffectiveMinISR(int(p.minISR.Load())) }

// isUnderMinISR reports whether the ISR is too small for the high watermark to move. The caller holds mu.
func (p *Partition) isUnderMinISR() bool { return len(p.state.ISR) < p.effectiveMinISR() }

func (p *Partition) maximalISRSize() int {
	p.isrMu.Lock()
	defer p.isrMu.Unlock()
	return len(p.leader.MaximalISR())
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
