package inspect

// TakeSample does what the timer does every ten seconds. With isChanged, it acts as if a partition had changed since.
func (i *Inspector) TakeSample(isChanged bool) {
	s := &i.sampler
	s.mu.Lock()
	defer s.mu.Unlock()
	if isChanged {
		s.countedIn = nil
	}
	sample, busy := s.take(i.n.Env().Monotonic())
	s.ring.Add(s.due, sample, busy)
}
