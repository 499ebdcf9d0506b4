package tiered

import (
	"fmt"

	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/tiered/catalog"
)

// This file serves a mirror, which looks at a partition's remote segments before it is promoted.

// RemoteOnly returns the remote segments that hold a log's records below its local segments.
func (m *Manager) RemoteOnly(id catalog.PartitionID, log *storage.Log) (spans catalog.Spans, _ error) {
	p, err := m.loaded(id, log)
	if err != nil {
		return nil, err
	}
	offset, localStart := log.StartOffset(), log.LocalStartOffset()
	for _, s := range p.view.Load().spans.After(offset) {
		if offset >= localStart || s.From > offset {
			break
		}
		spans = append(spans, s)
		offset = s.To
	}
	if offset < localStart {
		return nil, fmt.Errorf("no remote segment holds offset %d", offset)
	}
	return spans, nil
}

// Probe reads from the first and the last of some segments. It bypasses the cache, which may
// outlive their objects. done runs on any goroutine.
func (m *Manager) Probe(spans catalog.Spans, done func(error)) {
	if len(spans) > 2 {
		spans = catalog.Spans{spans[0], spans[len(spans)-1]}
	}
	forEach(spans, func(s catalog.Span, done func(error)) {
		m.store.ReadAt(m.layout.Keys(s.Segment)[0], make([]byte, 1), 0, done)
	}, done)
}
