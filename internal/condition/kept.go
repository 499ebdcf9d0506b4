package condition

import (
	"cmp"
	"slices"
	"time"
)

// maxKept bounds the kept records of one condition in a Report.
const maxKept = 100

// Kept is a directory or a file with records that a node keeps, but does not serve.
type Kept struct {
	// Condition is the kind of condition that covers the records, or "" if none does.
	Condition Kind   `json:",omitempty"`
	Topic     string `json:",omitempty"`
	Partition int32  `json:",omitempty"` // valid only with Topic
	Path      string
	// Reason says what the records are, such as "records that a new leader lacked".
	Reason string
	Bytes  int64     // negative if unknown
	Since  time.Time // when they were set aside
	// Until is the earliest time at which retention deletes them. If it never does, Stays says why.
	Until time.Time `json:",omitzero"`
	Stays string    `json:",omitempty"`
}

// SetKept gives a Report the largest kept records of each condition, and counts the others.
func (r *Report) SetKept(all []Kept) {
	r.Kept, r.OmittedKept = nil, map[Kind]int{}
	listed := map[Kind]int{}
	for _, k := range slices.SortedStableFunc(slices.Values(all), func(a, b Kept) int { return cmp.Compare(b.Bytes, a.Bytes) }) {
		if listed[k.Condition] == maxKept {
			r.OmittedKept[k.Condition]++
			continue
		}
		listed[k.Condition]++
		r.Kept = append(r.Kept, k)
	}
}
