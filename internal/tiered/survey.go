package tiered

import (
	"fmt"
	"slices"
	"strings"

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

// Probe checks that the store lists every object of a partition's segments, and lets the broker read
// the first. It bypasses the cache, which may outlive the objects. done runs on any goroutine.
func (m *Manager) Probe(spans catalog.Spans, done func(error)) {
	first := spans[0].Segment
	m.store.List(m.layout.Prefix(*first.PartitionID), func(stored []string, err error) {
		if err == nil {
			err = m.checkListed(spans, stored)
		}
		if err != nil {
			done(err)
			return
		}
		m.store.ReadAt(m.layout.Keys(first)[0], make([]byte, 1), 0, done)
	})
}

func (m *Manager) checkListed(spans catalog.Spans, sortedKeys []string) error {
	for _, s := range spans {
		for _, key := range m.layout.Keys(s.Segment) {
			isOptional := s.TxnIndexEmpty && strings.HasSuffix(key, ".txnindex")
			if _, isStored := slices.BinarySearch(sortedKeys, key); !isStored && !isOptional {
				return fmt.Errorf("object %s, for offsets %d to %d, is missing", key, s.From, s.To-1)
			}
		}
	}
	return nil
}
