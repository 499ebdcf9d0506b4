package replica

// wake tells the requests that wait for this partition that it has changed, so that each checks
// whether it can complete. The caller holds no lock.
func (p *Partition) wake() { wakeAll(p) }

// wakeAll is like wake, for partitions that have changed together. It first marks all of them as
// changed in the fetch sessions, and only then lets the sessions' waiting fetches respond. One
// fetch response thus carries the records of all the partitions.
func wakeAll(partitions ...*Partition) {
	var buffer [8]*session
	sessionsToWake := buffer[:0]
	for _, p := range partitions {
		sessionsToWake = p.subscribers.notify(sessionsToWake)
	}
	for _, s := range sessionsToWake {
		s.wakeFetch()
	}
	for _, p := range partitions {
		p.wakeWaiters()
	}
}

// wakeWaiters notifies the requests in the purgatory that watch this partition directly, and the
// high watermark listeners.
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
