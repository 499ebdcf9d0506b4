package compaction

import (
	"crypto/sha256"
	"encoding/binary"
	"math"
)

// bytesPerSlot is the size of one entry: a 16-byte hash and an offset. It equals Kafka's, so a
// given log.cleaner.dedupe.buffer.size holds as many keys.
const bytesPerSlot = 24

// digest is the first 128 bits of a key's SHA-256, so that a client cannot craft colliding keys.
type digest [2]uint64

func digestOf(key []byte) digest {
	sum := sha256.Sum256(key)
	return digest{binary.BigEndian.Uint64(sum[:]), binary.BigEndian.Uint64(sum[8:])}
}

// OffsetMap is Kafka's SkimpyOffsetMap: a hash table with the last offset of each key in the part
// of a log that has not been compacted yet.
type OffsetMap struct {
	table    []slot
	maxSlots int   // the number of slots that the memory allows; table may be smaller
	maxKeys  int   // the most keys that the load factor allows
	keys     int   // the number of keys in the table
	latest   int64 // see Latest
}

// slot holds a key and its offset. The offset is stored plus one, so that the zero value is a free
// slot.
type slot struct {
	key           digest
	offsetPlusOne int64
}

// NewOffsetMap returns a map that uses at most memory bytes, and counts as full when loadFactor of
// its slots are used. records is an upper bound on the number of keys, and lets a small log get a
// small table.
func NewOffsetMap(memory int64, loadFactor float64, records int64) *OffsetMap {
	slots := int(min(memory, math.MaxInt32) / bytesPerSlot)
	tableSize := int64(slots)
	if records < tableSize/2 {
		tableSize = 2*records + 1
	}
	maxKeys := min(int(float64(slots)*loadFactor), slots)
	return &OffsetMap{table: make([]slot, tableSize), maxSlots: slots, maxKeys: maxKeys, latest: -1}
}

// Usable reports whether a map of that size can hold a key at all.
func Usable(memory int64, loadFactor float64) bool {
	return float64(min(memory, math.MaxInt32)/bytesPerSlot)*loadFactor > 1
}

// Put stores a key's offset. It returns false, and does nothing, if the map is full.
func (m *OffsetMap) Put(key digest, offset int64) bool {
	if m.keys >= m.maxKeys {
		return false
	}
	s := m.find(key)
	if s.offsetPlusOne == 0 {
		m.keys++
	}
	*s = slot{key, offset + 1}
	m.latest = offset
	return true
}

// Get returns the last offset of a key, or -1.
func (m *OffsetMap) Get(key digest) int64 {
	if s := m.find(key); s != nil {
		return s.offsetPlusOne - 1
	}
	return -1
}

// find returns the slot that holds a key or, if there is none, the free slot where the key belongs.
// It returns nil if the key is missing and no slot is free.
func (m *OffsetMap) find(key digest) *slot {
	n := len(m.table)
	if n == 0 {
		return nil
	}
	at := int(key[0] % uint64(n))
	for range n {
		if s := &m.table[at]; s.offsetPlusOne == 0 || s.key == key {
			return s
		}
		at++
		if at == n {
			at = 0
		}
	}
	return nil
}

// Latest returns the last offset that the map covers, or -1. Later records are always retained.
func (m *OffsetMap) Latest() int64 { return m.latest }

// SetLatest notes that the map covers all offsets up to offset, including those that added no key.
func (m *OffsetMap) SetLatest(offset int64) { m.latest = offset }

// Utilization returns the used fraction of the map's memory.
func (m *OffsetMap) Utilization() float64 { return float64(m.keys) / float64(max(m.maxSlots, 1)) }
