package compaction

import (
	"maps"
	"math"
	"slices"

	"github.com/ottla-io/ottla/internal/record"
)

// maxRoundKeys bounds the memory of a KeyRound to about 100 MB.
const maxRoundKeys = 2 << 20

// KeyRound is one round of a comparison of two logs by their keys. It covers a range of the keys' hashes, and halves
// that range whenever it has too many keys. The next round begins where it ends.
type KeyRound[V any] struct {
	// Keys has what the comparison knows of each key, by hash. Only Put may add a key.
	Keys     map[uint64]V
	from, to uint64
}

// NewKeyRound returns the first round.
func NewKeyRound[V any]() *KeyRound[V] { return &KeyRound[V]{Keys: map[uint64]V{}, to: math.MaxUint64} }

// Next returns the following round, or nil after the last one.
func (k *KeyRound[V]) Next() *KeyRound[V] {
	if k.to == math.MaxUint64 {
		return nil
	}
	next := NewKeyRound[V]()
	next.from = k.to + 1
	return next
}

// Put stores what is known of a key.
func (k *KeyRound[V]) Put(hash uint64, v V) {
	k.Keys[hash] = v
	if len(k.Keys) > maxRoundKeys {
		k.to = k.from + (k.to-k.from)/2
		maps.DeleteFunc(k.Keys, func(hash uint64, _ V) bool { return hash > k.to })
	}
}

// EachKey calls fn for the records of a batch whose keys belong to this round. It skips markers, and the
// batches of the transactions in uncommitted.
func (k *KeyRound[V]) EachKey(b record.Batch, uncommitted []AbortedTxn, fn func(hash uint64, r *record.Record)) error {
	hasBatch := func(t AbortedTxn) bool {
		return t.ProducerID == b.ProducerID() && t.First <= b.BaseOffset() && b.BaseOffset() <= t.Last
	}
	if b.IsControl() || (b.IsTransactional() && slices.ContainsFunc(uncommitted, hasBatch)) {
		return nil
	}
	dec := record.GetDecompressor()
	defer dec.Release()
	it := b.Iter(dec)
	for r := new(record.Record); it.Next(r); {
		if hash := digestOf(r.Key)[0]; r.Key != nil && hash >= k.from && hash <= k.to {
			fn(hash, r)
		}
	}
	return it.Err()
}
