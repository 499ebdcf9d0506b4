package share

import "github.com/ottla-io/ottla/internal/coordinator"

// Stats counts the coordinator's shards.
func (s *Service) Stats() coordinator.Stats { return s.runtime.Stats() }
