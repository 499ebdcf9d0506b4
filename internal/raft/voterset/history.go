package voterset

import (
	"math"
	"slices"
	"sync"

	"github.com/ottla-io/ottla/internal/protocol"
)

// History holds kraft.version and the voter set as of every offset of the metadata log, like
// Kafka's KRaftControlRecordStateMachine. Both take effect when they are appended, not when they
// are committed, and are undone by truncation. Values from a snapshot are entered at its end offset
// minus one, which is -1 for the bootstrap snapshot. History is safe for concurrent use.
type History struct {
	mu            sync.Mutex
	static        *Set
	kraftVersions []entry[int16] // in ascending offset order
	voters        []entry[*Set]  // in ascending offset order
}

type entry[T any] struct {
	offset int64
	value  T
}

// NewHistory returns an empty history. The static voters apply while the log has no voter set.
func NewHistory(static *Set) *History { return &History{static: static} }

// Add applies the control record at an offset. Records of other types are ignored.
func (h *History) Add(offset int64, message protocol.Message) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch m := message.(type) {
	case *protocol.KRaftVersionRecord:
		h.kraftVersions = append(h.kraftVersions, entry[int16]{offset, m.KRaftVersion})
	case *protocol.VotersRecord:
		h.voters = append(h.voters, entry[*Set]{offset, FromRecord(m)})
	}
}

// Reset replaces the history with the values of a snapshot that ends at endOffset.
func (h *History) Reset(endOffset int64, kraftVersion int16, voters *Set) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.kraftVersions, h.voters = nil, nil
	if kraftVersion > 0 {
		h.kraftVersions = append(h.kraftVersions, entry[int16]{endOffset - 1, kraftVersion})
	}
	if voters != nil {
		h.voters = append(h.voters, entry[*Set]{endOffset - 1, voters})
	}
}

// Truncate drops the entries at or above offset.
func (h *History) Truncate(offset int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.kraftVersions = slices.DeleteFunc(h.kraftVersions, func(e entry[int16]) bool { return e.offset >= offset })
	h.voters = slices.DeleteFunc(h.voters, func(e entry[*Set]) bool { return e.offset >= offset })
}

// Prune is called when the log start offset advances to endOffset. It drops the entries below that
// offset, except the last of each kind, which is still in force.
func (h *History) Prune(endOffset int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.kraftVersions = pruned(h.kraftVersions, endOffset)
	h.voters = pruned(h.voters, endOffset)
}

// pruned keeps the last entry below offset and all later ones.
func pruned[T any](list []entry[T], offset int64) []entry[T] {
	i := 0
	for i+1 < len(list) && list[i+1].offset < offset {
		i++
	}
	return list[i:]
}

// lastBelow returns the last entry whose offset is less than below.
func lastBelow[T any](list []entry[T], below int64) (entry[T], bool) {
	for i := len(list) - 1; i >= 0; i-- {
		if list[i].offset < below {
			return list[i], true
		}
	}
	var none entry[T]
	return none, false
}

// At returns the values for a snapshot that ends at endOffset. voters is nil for a static quorum.
func (h *History) At(endOffset int64) (kraftVersion int16, voters *Set) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if l, ok := lastBelow(h.kraftVersions, endOffset); ok {
		kraftVersion = l.value
	}
	if v, ok := lastBelow(h.voters, endOffset); ok {
		voters = v.value
	}
	return kraftVersion, voters
}

// Previous returns the voter set before the latest change if that change is at or above the high
// watermark, and so may still be undone. Otherwise it returns nil.
func (h *History) Previous(highWatermark int64) *Set {
	h.mu.Lock()
	defer h.mu.Unlock()
	if n := len(h.voters); n > 1 && h.voters[n-1].offset >= highWatermark {
		return h.voters[n-2].value
	}
	return nil
}

// State is kraft.version and the voter set at the end of the log.
type State struct {
	KRaftVersion int16
	Voters       *Set
	VotersInLog  bool  // Voters comes from the log or a snapshot, not from the static setting
	Offset       int64 // the offset of the record that holds Voters; -1 unless VotersInLog
}

// Latest returns the values in force, committed or not.
func (h *History) Latest() State {
	h.mu.Lock()
	defer h.mu.Unlock()
	s := State{Voters: h.static, Offset: -1}
	if l, ok := lastBelow(h.kraftVersions, math.MaxInt64); ok {
		s.KRaftVersion = l.value
	}
	if v, ok := lastBelow(h.voters, math.MaxInt64); ok {
		s.Voters, s.VotersInLog, s.Offset = v.value, true, v.offset
	}
	return s
}

// WasVoter reports whether k is in any voter set below the high watermark.
func (h *History) WasVoter(k ReplicaKey, highWatermark int64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.ContainsFunc(h.voters, func(e entry[*Set]) bool {
		return e.offset < highWatermark && e.value.Contains(k)
	})
}

// UncommittedChanges counts the membership changes at or above the high watermark.
func (h *History) UncommittedChanges(highWatermark int64) int {
	h.mu.Lock()
	defer h.mu.Unlock()
	n := 0
	for i, e := range h.voters {
		if e.offset >= highWatermark && i > 0 && !slices.Equal(e.value.Keys(), h.voters[i-1].value.Keys()) {
			n++
		}
	}
	return n
}

// Len returns the numbers of kraft.version entries and of voter sets.
func (h *History) Len() (kraftVersions, voterSets int) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.kraftVersions), len(h.voters)
}
