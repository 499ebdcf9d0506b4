package membership

import (
	"cmp"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/uuid"
)

// Role is how a member holds a task of a streams group. Partitions are always Active.
type Role int8

// The roles.
const (
	Active Role = iota
	Standby
	Warmup
)

// Unit is what is assigned: a partition of a topic, or a task of a subtopology.
type Unit struct {
	Key       string // TopicKey of the topic, or the subtopology id
	Partition int32
	Role      Role
}

// TopicKey is the Key of a topic's partitions.
func TopicKey(id uuid.UUID) string { return string(id[:]) }

// TopicID is the inverse of TopicKey.
func TopicID(key string) uuid.UUID { return uuid.UUID([]byte(key)) }

// As is the same task in another role.
func (u Unit) As(role Role) Unit { u.Role = role; return u }

func (u Unit) compare(v Unit) int {
	return cmp.Or(cmp.Compare(u.Role, v.Role), strings.Compare(u.Key, v.Key), cmp.Compare(u.Partition, v.Partition))
}

// Entry is a unit, and the member epoch since which the member has it (KIP-1251).
type Entry struct {
	Unit
	Epoch int32
}

// Assignment is a sorted set of units. It is not modified once it is built.
type Assignment []Entry

// Append adds partitions of one key. Sorted has to follow.
func (a Assignment) Append(role Role, key string, partitions []int32) Assignment {
	return a.AppendSince(role, key, partitions, nil, 0)
}

// AppendSince is Append with an epoch for each partition. Older records have none: then memberEpoch counts.
func (a Assignment) AppendSince(role Role, key string, partitions, epochs []int32, memberEpoch int32) Assignment {
	for i, p := range partitions {
		e := Entry{Unit{key, p, role}, max(memberEpoch, 0)}
		if len(epochs) == len(partitions) {
			e.Epoch = epochs[i]
		}
		a = append(a, e)
	}
	return a
}

func sameUnit(x, y Entry) bool { return x.Unit == y.Unit }

// Sorted sorts a in place and drops repeated units.
func (a Assignment) Sorted() Assignment {
	slices.SortFunc(a, func(x, y Entry) int { return x.compare(y.Unit) })
	return slices.CompactFunc(a, sameUnit)
}

func (a Assignment) find(u Unit) (int, bool) { return slices.BinarySearchFunc(a, u, Entry.compare) }

// Has reports whether a contains u.
func (a Assignment) Has(u Unit) bool { _, ok := a.find(u); return ok }

// Equal reports whether a and b have the same units.
func (a Assignment) Equal(b Assignment) bool { return slices.EqualFunc(a, b, sameUnit) }

// Union is the units of both.
func (a Assignment) Union(b Assignment) Assignment {
	if len(b) == 0 {
		return a
	}
	return slices.Concat(a, b).Sorted()
}

// Split separates the units that match from the rest.
func (a Assignment) Split(match func(Unit) bool) (matching, rest Assignment) {
	for _, e := range a {
		if match(e.Unit) {
			matching = append(matching, e)
		} else {
			rest = append(rest, e)
		}
	}
	return matching, rest
}

// Without returns the units of a that are not in b.
func (a Assignment) Without(b Assignment) (rest Assignment) {
	for _, e := range a {
		if len(b) > 0 && b[0].compare(e.Unit) < 0 {
			i, _ := b.find(e.Unit)
			b = b[i:]
		}
		if len(b) > 0 && b[0].Unit == e.Unit {
			b = b[1:]
		} else {
			rest = append(rest, e)
		}
	}
	return rest
}

// Since is a copy in which all units have the given epoch.
func (a Assignment) Since(epoch int32) Assignment {
	a = slices.Clone(a)
	for i := range a {
		a[i].Epoch = epoch
	}
	return a
}

// Run is the units of one key and role, as messages list them.
type Run struct {
	Key                string
	Partitions, Epochs []int32
}

// Runs lists the units of a role by key.
func (a Assignment) Runs(role Role) (runs []Run) {
	for _, e := range a {
		if e.Role != role {
			continue
		}
		if len(runs) == 0 || runs[len(runs)-1].Key != e.Key {
			runs = append(runs, Run{Key: e.Key})
		}
		r := &runs[len(runs)-1]
		r.Partitions, r.Epochs = append(r.Partitions, e.Partition), append(r.Epochs, e.Epoch)
	}
	return runs
}

// SortedNames returns a sorted copy of topic names without duplicates, as subscriptions store them.
func SortedNames(names []string) []string { return slices.Compact(slices.Sorted(slices.Values(names))) }
