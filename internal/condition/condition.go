package condition

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"
)

// Subject is what a condition is about. With the zero value, it is about the node that raised it.
type Subject struct {
	Topic     string `json:",omitempty"`
	Partition int32  `json:",omitempty"` // valid only with Topic
	Group     string `json:",omitempty"` // a share group that reads the partition
	Directory string `json:",omitempty"` // the path of a log directory
	// Node is the id of another node, in decimal. A controller sets it in conditions about a broker.
	Node string `json:",omitempty"`
}

// Condition is one fault that has not ended yet.
type Condition struct {
	Kind Kind
	Subject
	// Detail gives the evidence as a phrase, such as "offsets 500 to 529 fail their CRC check".
	Detail string
	Since  time.Time
}

type key struct {
	kind    Kind
	subject Subject
}

// Set holds the conditions and the table of refusals of one node. A nil Set discards both, so that a
// component can be tested without one.
type Set struct {
	now func() time.Time

	mu     sync.Mutex
	active map[key]Condition
	raised map[Kind]int64 // since the node started

	refusals *refusalTable // has its own lock, because clients decide how often it is taken
}

// NewSet returns an empty Set that reads the time from now.
func NewSet(now func() time.Time) *Set {
	return &Set{now: now, active: map[key]Condition{}, raised: map[Kind]int64{}, refusals: newRefusalTable()}
}

// Raise adds a condition, or updates the detail of one that is already active. It reports whether
// the condition is new, so that the caller can log it once.
func (s *Set) Raise(kind Kind, subject Subject, detail string) (isNew bool) {
	if s == nil {
		return true
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	c, active := s.active[key{kind, subject}]
	if !active {
		c = Condition{Kind: kind, Subject: subject, Since: s.now()}
		s.raised[kind]++
	}
	c.Detail = detail
	s.active[key{kind, subject}] = c
	return !active
}

// Clear removes a condition, and reports whether it was active.
func (s *Set) Clear(kind Kind, subject Subject) (wasActive bool) {
	if s == nil {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	_, wasActive = s.active[key{kind, subject}]
	delete(s.active, key{kind, subject})
	return wasActive
}

// ClearKind removes all conditions of a kind.
func (s *Set) ClearKind(kind Kind) {
	if s == nil {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.active, func(k key, _ Condition) bool { return k.kind == kind })
}

// All returns the active conditions, sorted by kind and subject.
func (s *Set) All() []Condition {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	all := slices.Collect(maps.Values(s.active))
	s.mu.Unlock()
	slices.SortFunc(all, func(a, b Condition) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), cmp.Compare(a.Node, b.Node), cmp.Compare(a.Directory, b.Directory),
			cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition), cmp.Compare(a.Group, b.Group))
	})
	return all
}

// Count returns how many conditions of a kind are active, and how many were raised since the node
// started.
func (s *Set) Count(kind Kind) (active int, raised int64) {
	if s == nil {
		return 0, 0
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for k := range s.active {
		if k.kind == kind {
			active++
		}
	}
	return active, s.raised[kind]
}
