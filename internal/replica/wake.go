package replica

// wake re-checks every request that waits for this partition. The caller holds no lock.
func (p *Partition) wake() { wakeAll(p) }

// wakeAll is wake for partitions that have changed together. All of them enter their sessions' ready
// sets before a parked fetch responds, so that one fetch round carries them all.
func wakeAll(partitions ...*Partition) {
	var buffer [8]*session
	unparked := buffer[:0]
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
	p.m.purgatory.Notify(&p.produces)
	p.m.purgatory.Notify(&p.fetches)
	p.m.purgatory.Notify(&p.deletes)
	if listeners := p.listeners.Load(); listeners != nil && p.Log() != nil {
		highWatermark := p.HighWatermark()
		for _, l := range *listeners {
			l.fn(highWatermark)
		}
	}
}
