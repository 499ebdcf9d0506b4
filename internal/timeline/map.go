package timeline

import (
	"cmp"
	"iter"

	"github.com/ottla-io/ottla/internal/structures/tree"
)

// Map is a sorted map with snapshots. It is an interface because the compiler generates the methods of
// a generic struct again in every package that can reach it, even through private fields.
type Map[K, V any] interface {
	// Get returns the value of a key.
	Get(key K) (V, bool)
	// GetAt returns the value that a key had at a snapshot, or has at Latest.
	GetAt(key K, offset int64) (V, bool)
	// Has reports whether there is a value for a key.
	Has(key K) bool
	// Put sets the value of a key.
	Put(key K, value V)
	// Delete removes a key, and returns the value it had.
	Delete(key K) (V, bool)
	// Len is the number of keys.
	Len() int
	// All iterates in the order of the keys. The map must not change meanwhile.
	All() iter.Seq2[K, V]
	// AllAt iterates over the state of a snapshot.
	AllAt(offset int64) iter.Seq2[K, V]
	// From iterates from the first key that is not below a key.
	From(key K) iter.Seq2[K, V]
}

type treeMap[K, V any] struct {
	registry *Registry
	tree     *tree.Map[K, V]
	history  history[*tree.Map[K, V]]
}

// NewMap returns an empty map whose keys are ordered by compare.
func NewMap[K, V any](r *Registry, compare func(a, b K) int) Map[K, V] {
	return &treeMap[K, V]{registry: r, tree: tree.New[K, V](compare)}
}

// NewOrderedMap returns an empty map of keys with an order of their own.
func NewOrderedMap[K cmp.Ordered, V any](r *Registry) Map[K, V] {
	return NewMap[K, V](r, cmp.Compare[K])
}

func (m *treeMap[K, V]) Get(key K) (V, bool) {
	return m.tree.Get(key)
}

func (m *treeMap[K, V]) GetAt(key K, offset int64) (V, bool) {
	return m.treeAt(offset).Get(key)
}

func (m *treeMap[K, V]) Has(key K) bool {
	_, ok := m.tree.Get(key)
	return ok
}

func (m *treeMap[K, V]) Put(key K, value V) {
	m.history.keep(m.registry, m, m.tree.Copy)
	tree.Set(m.tree, key, value)
}

func (m *treeMap[K, V]) Delete(key K) (V, bool) {
	value, ok := m.tree.Get(key)
	if ok {
		m.history.keep(m.registry, m, m.tree.Copy)
		tree.Delete(m.tree, key)
	}
	return value, ok
}

func (m *treeMap[K, V]) Len() int { return m.tree.Len() }

func (m *treeMap[K, V]) All() iter.Seq2[K, V] { return m.AllAt(Latest) }

func (m *treeMap[K, V]) AllAt(offset int64) iter.Seq2[K, V] { return m.treeAt(offset).All }

func (m *treeMap[K, V]) From(key K) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		m.tree.From(key, yield)
	}
}

func (m *treeMap[K, V]) treeAt(offset int64) *tree.Map[K, V] {
	m.registry.mustHave(offset)
	if old, ok := m.history.at(offset); ok {
		return old
	}
	return m.tree
}

func (m *treeMap[K, V]) revert(offset int64)  { m.tree = m.history.pop(offset) }
func (m *treeMap[K, V]) release(offset int64) { m.history.drop(offset) }

func (m *treeMap[K, V]) restore(offset int64) {
	old, ok := m.history.at(offset)
	if !ok {
		return // nothing changed since
	}
	m.history.keep(m.registry, m, m.tree.Copy)
	m.tree = old.Copy()
}
