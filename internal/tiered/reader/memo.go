package reader

import (
	"sync"

	"github.com/ottla-io/ottla/internal/tiered/catalog"
	"github.com/ottla-io/ottla/internal/uuid"
)

const memoGeneration = 1024

// memo keeps a value for each recently used segment, in two generations of bounded size.
type memo[V any] struct {
	mu           sync.Mutex
	current, old map[uuid.UUID]V
}

func (m *memo[V]) get(s *catalog.Segment) (V, bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	v, ok := m.current[s.ID]
	if !ok {
		if v, ok = m.old[s.ID]; ok {
			m.putLocked(s, v)
		}
	}
	return v, ok
}

func (m *memo[V]) put(s *catalog.Segment, v V) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.putLocked(s, v)
}

func (m *memo[V]) putLocked(s *catalog.Segment, v V) {
	if m.current == nil || len(m.current) >= memoGeneration {
		m.current, m.old = map[uuid.UUID]V{}, m.current
	}
	m.current[s.ID] = v
}
