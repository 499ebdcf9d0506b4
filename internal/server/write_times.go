package server

import (
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/structures/latency"
)

// WriteTimes returns the total times of all Produce requests since the start. It may be called from any goroutine.
func (s *Server) WriteTimes() latency.Totals {
	s.mu.Lock()
	times := s.times[protocol.KeyProduce]
	s.mu.Unlock()
	if times == nil || times.phases.Load() == nil {
		return latency.Totals{}
	}
	return times.phases.Load()[Total].Totals()
}
