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

// OffsetMap is Kafka's SkimpyOffsetMap: the last offset of each key in a log's dirty section.
type OffsetMap struct {
	table   []slot
	slots   int // as many as the memory allows; table may be smaller
	maxKeys int // the most keys that the load factor allows
	keys    int
	latest  int64
}

// slot holds a key and its offset plus one. A next of 0 marks a free slot.
type slot struct {
	key  digest
	next int64
}

// NewOffsetMap returns a map of at most memory bytes that is full at loadFactor. records is an
// upper bound on the keys, which keeps the map small for a small log.
func NewOffsetMap(memory int64, loadFactor float64, records int64) *OffsetMap {
	slots := int(min(memory, math.MaxInt32) / bytesPerSlot)
	table := int64(slots)
	if records < table/2 {
		table = 2*records + 1
	}
	return &OffsetMap{table: make([]slot, table), slots: slots, maxKeys: min(int(float64(slots)*loadFactor), slots), latest: -1}
}

// Usable reports whether a map of that size can hold a key at all.
func Usable(memory int64, loadFactor float64) bool {
	return float64(min(memory, math.MaxInt32)/bytesPerSlot)*loadFactor > 1
}

// Put records a key's offset. It returns false, and does nothing, if the map is full.
func (m *OffsetMap) Put(key digest, offset int64) bool {
	if m.keys >= m.maxKeys {
		return false
	}
	s := m.find(key)
	if s.next == 0 {
		m.keys++
	}
	*s = slot{key, offset + 1}
	m.latest = offset
	return true
}

// Get returns the last offset of a key, or -1.
func (m *OffsetMap) Get(key digest) int64 {
	if s := m.find(key); s != nil {
		return s.next - 1
	}
	return -1
}

// find returns a key's slot, or else the free slot for it, or else nil.
func (m *OffsetMap) find(key digest) *slot {
	n := len(m.table)
	if n == 0 {
		return nil
	}
	at := int(key[0] % uint64(n))
	for range n {
		if s := &m.table[at]; s.next == 0 || s.key == key {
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

// SetLatest records that the map covers all offsets up to offset, whether they had keys or not.
func (m *OffsetMap) SetLatest(offset int64) { m.latest = offset }

// Utilization returns the used fraction of the map's memory.
func (m *OffsetMap) Utilization() float64 { return float64(m.keys) / float64(max(m.slots, 1)) }
