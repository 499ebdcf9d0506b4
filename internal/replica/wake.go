package replica

// wake lets everybody look who waits for something of this partition. No lock is held.
func (p *Partition) wake() { wakeAll(p) }

// wakeAll is wake for partitions that have changed together. All of them enter their sessions' ready
// sets before a parked fetch responds, so that one fetch round carries them all.
func wakeAll(partitions ...*Partition) {
	var room [8]*session
	unparked := room[:0]
	for _, p := range partitions {
		unparked = p.subscribers.notify(unparked)
	}
	for _, s := range unparked {
		s.wakeFetch()
	}
	for _, p := range partitions {
		p.wakeWaiters()
	}
}

func (p *Partition) wakeWaiters() {
	p.m.purgatory.notify(&p.produces)
	p.m.purgatory.notify(&p.fetches)
	p.m.purgatory.notify(&p.deletes)
	if ls := p.listeners.Load(); ls != nil && p.Log() != nil {
		high := p.HighWatermark()
		for _, l := range *ls {
			l.fn(high)
		}
	}
}
