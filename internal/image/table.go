package image

import (
	"cmp"
	"iter"
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/tree"
)

// table is a sorted map that images share until it changes. A nil table is empty.
type table[K cmp.Ordered, V any] struct{ m *tree.Map[K, V] }

func (t *table[K, V]) get(key K) (v V, ok bool) {
	if t == nil {
		return v, false
	}
	return t.m.Get(key)
}

func (t *table[K, V]) len() int {
	if t == nil {
		return 0
	}
	return t.m.Len()
}

// all iterates in key order.
func (t *table[K, V]) all() iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		if t != nil {
			t.m.All(yield)
		}
	}
}

// from iterates in key order, starting at the first key that is not below key.
func (t *table[K, V]) from(key K) iter.Seq2[K, V] {
	return func(yield func(K, V) bool) {
		if t != nil {
			t.m.From(key, yield)
		}
	}
}

// tableDelta holds the changes to a table. It copies base at the first change, in constant time,
// because the trees share their nodes until they are written.
type tableDelta[K cmp.Ordered, V any] struct {
	base    *table[K, V]
	work    *table[K, V] // nil until the first change
	changed map[K]struct{}
}

func (d *tableDelta[K, V]) get(key K) (V, bool) {
	if d.work != nil {
		return d.work.get(key)
	}
	return d.base.get(key)
}

// current returns the table with all changes. Once it is shared, the delta must not change again.
func (d *tableDelta[K, V]) current() *table[K, V] {
	if d.work != nil {
		return d.work
	}
	return d.base
}

// mutable marks key as changed and returns the writable table.
func (d *tableDelta[K, V]) mutable(key K) *table[K, V] {
	if d.work == nil {
		if d.base == nil {
			d.work = &table[K, V]{tree.New[K, V](cmp.Compare[K])}
		} else {
			d.work = &table[K, V]{d.base.m.Copy()}
		}
		d.changed = map[K]struct{}{}
	}
	d.changed[key] = struct{}{}
	return d.work
}

func (d *tableDelta[K, V]) put(key K, v V) { d.mutable(key).m.Set(key, v) }

func (d *tableDelta[K, V]) delete(key K) bool {
	if _, ok := d.get(key); !ok {
		return false
	}
	d.mutable(key).m.Delete(key)
	return true
}

// keys returns the sorted keys that were put or deleted.
func (d *tableDelta[K, V]) keys() []K { return slices.Sorted(maps.Keys(d.changed)) }

// replace records the changes that turn the base into next. An equal value keeps its old object and
// does not count as changed.
func (d *tableDelta[K, V]) replace(next *table[K, V], equal func(a, b V) bool) {
	for key := range d.base.all() {
		if _, ok := next.get(key); !ok {
			d.delete(key)
		}
	}
	for key, v := range next.all() {
		if old, ok := d.base.get(key); !ok || !equal(old, v) {
			d.put(key, v)
		}
	}
}

func values[K interface{ ~string | ~int32 }, V any](t *table[K, V]) iter.Seq[V] {
	return func(yield func(V) bool) {
		for _, v := range t.all() {
			if !yield(v) {
				return
			}
		}
	}
}
