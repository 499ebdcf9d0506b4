package timeline

import (
	"cmp"
	"iter"

	"github.com/ottla-io/ottla/internal/structures/tree"
)

// Map is a sorted map with snapshots.
type Map[K, V any] struct {
	registry *Registry
	tree     *tree.Map[K, V]
	history  history[*tree.Map[K, V]]
}

// NewMap returns an empty map whose keys are ordered by compare.
func NewMap[K, V any](r *Registry, compare func(a, b K) int) *Map[K, V] {
	return &Map[K, V]{registry: r, tree: tree.New[K, V](compare)}
}

// NewOrderedMap returns an empty map of keys with an order of their own.
func NewOrderedMap[K cmp.Ordered, V any](r *Registry) *Map[K, V] {
	return NewMap[K, V](r, cmp.Compare[K])
}

// Get returns the value of a key.
func (m *Map[K, V]) Get(key K) (V, bool) {
	return m.tree.Get(key)
}

// GetAt returns the value that a key had at a snapshot, or has at Latest.
func (m *Map[K, V]) GetAt(key K, offset int64) (V, bool) {
	return m.treeAt(offset).Get(key)
}

// Has reports whether there is a value for a key.
func (m *Map[K, V]) Has(key K) bool {
	_, ok := m.tree.Get(key)
	return ok
}

// Put sets the value of a key.
func (m *Map[K, V]) Put(key K, value V) {
	m.history.keep(m.registry, m, m.tree.Copy)
	m.tree.Set(key, value)
}

// Delete removes a key, and returns the value it had.
func (m *Map[K, V]) Delete(key K) (V, bool) {
	value, ok := m.tree.Get(key)
	if ok {
		m.history.keep(m.registry, m, m.tree.Copy)
		m.tree.Delete(key)
	}
	return value, ok
}

// Len is the number of keys.
func (m *Map[K, V]) Len() int { return m.tree.Len() }

// LenAt is the number of keys that there were at a snapshot.
func (m *Map[K, V]) LenAt(offset int64) int { return m.treeAt(offset).Len() }

// All iterates in the order of the keys. The map must not change meanwhile.
func (m *Map[K, V]) All() iter.Seq2[K, V] { return m.AllAt(Latest) }

// AllAt iterates over the state of a snapshot.
func (m *Map[K, V]) AllAt(offset int64) iter.Seq2[K, V] { return m.treeAt(offset).All }

// From iterates from the first key that is not below a key.
func (m *Map[K, V]) From(key K) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		m.tree.From(key, yield)
	}
}

func (m *Map[K, V]) treeAt(offset int64) *tree.Map[K, V] {
	m.registry.mustHave(offset)
	if old, ok := m.history.at(offset); ok {
		return old
	}
	return m.tree
}

func (m *Map[K, V]) revert(offset int64)  { m.tree = m.history.pop(offset) }
func (m *Map[K, V]) release(offset int64) { m.history.drop(offset) }

func (m *Map[K, V]) restore(offset int64) {
	old, ok := m.history.at(offset)
	if !ok {
		return // nothing changed since
	}
	m.history.keep(m.registry, m, m.tree.Copy)
	m.tree = old.Copy()
}
