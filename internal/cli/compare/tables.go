package compare

import (
	"maps"
	"math"
)

// maxReplicas is the number of replicas that one tableEntry can describe.
const maxReplicas = 15

// replicaSet has one bit for each replica, by its position in the partition's replica list.
type replicaSet uint16

// tableEntry says which replicas agree about one key. It has four bits for each replica. They are 0
// if the replica's table lacks the key; otherwise, replicas with the same number have the same record.
type tableEntry uint64

func (e tableEntry) version(replica int) uint64 { return uint64(e) >> (4 * replica) & 0xf }

// apply returns the entry after a record of the key that only the replicas in holders have.
func (e tableEntry) apply(holders replicaSet, tombstone bool) tableEntry {
	inUse := 1 // a bit for each number that another replica keeps; 0 is reserved
	for replica := range maxReplicas {
		if holders&(1<<replica) == 0 {
			inUse |= 1 << e.version(replica)
		}
	}
	version := tableEntry(0)
	for !tombstone && inUse&(1<<version) != 0 {
		version++
	}
	for replica := range maxReplicas {
		if holders&(1<<replica) != 0 {
			e = e&^(0xf<<(4*replica)) | version<<(4*replica)
		}
	}
	return e
}

func (e tableEntry) differs(replicas int) bool {
	for replica := 1; replica < replicas; replica++ {
		if e.version(replica) != e.version(0) {
			return true
		}
	}
	return false
}

// tables holds the replicas' tables for the keys whose hashes are in a range. When it outgrows its
// limit, it halves the range. Further passes over the log cover the rest, so memory does not grow with
// the number of keys.
type tables struct {
	first, last uint64 // the range of hashes, inclusive
	limit       int
	entries     map[uint64]tableEntry
}

func newTables(limit int) *tables {
	return &tables{last: math.MaxUint64, limit: limit, entries: map[uint64]tableEntry{}}
}

func (t *tables) apply(keyHash uint64, holders replicaSet, tombstone bool) {
	if keyHash < t.first || keyHash > t.last {
		return
	}
	if e := t.entries[keyHash].apply(holders, tombstone); e != 0 {
		t.entries[keyHash] = e
	} else {
		delete(t.entries, keyHash)
	}
	if len(t.entries) > t.limit {
		t.last = t.first + (t.last-t.first)/2
		maps.DeleteFunc(t.entries, func(hash uint64, _ tableEntry) bool { return hash > t.last })
	}
}

// nextRange empties the tables for the next pass, and returns false if no hashes are left.
func (t *tables) nextRange() bool {
	if t.last == math.MaxUint64 {
		return false
	}
	width := t.last - t.first
	t.first = t.last + 1
	t.last = t.first + min(width, math.MaxUint64-t.first)
	clear(t.entries)
	return true
}
