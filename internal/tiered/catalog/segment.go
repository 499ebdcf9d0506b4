package catalog

import (
	"bytes"

	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Segment is one upload of a log segment. A broker keeps every one of them for its partitions, often
// millions, so a usual segment is one object of 96 bytes.
type Segment struct {
	*PartitionID // shared by the segments of a partition
	ID           uuid.UUID
	Base, Next   int64 // the offsets are [Base, Next)
	Size         int64
	MaxTimestamp int64
	StartedMs    int64
	unusual      *unusual // never changed, because copies of the segment share it
	notes        smallNotes
	epoch        int32
	Broker       int32 // that uploaded it

	State         State
	TxnIndexEmpty bool
	hasOneEpoch   bool // epoch starts at Base, and is the only one
	hasSmallNotes bool // notes is all of the custom metadata
}

// unusual holds what the fields of a Segment cannot.
type unusual struct {
	epochs []checkpoint.EpochStart
	custom []byte
}

func (s *Segment) unusualParts() unusual {
	if s.unusual == nil {
		return unusual{}
	}
	return *s.unusual
}

func (s *Segment) setUnusual(epochs []checkpoint.EpochStart, custom []byte) {
	s.unusual = nil
	if epochs != nil || custom != nil {
		s.unusual = &unusual{epochs, custom}
	}
}

// Epochs returns the leader epochs of the records. In a catalog, they are ascending and never empty.
func (s *Segment) Epochs() []checkpoint.EpochStart {
	if s.hasOneEpoch {
		return []checkpoint.EpochStart{{Epoch: s.epoch, Start: s.Base}}
	}
	return s.unusualParts().epochs
}

// WithEpochs returns a copy of the segment that has these leader epochs.
func (s Segment) WithEpochs(epochs ...checkpoint.EpochStart) *Segment {
	s.hasOneEpoch = len(epochs) == 1 && epochs[0].Start == s.Base
	if s.hasOneEpoch {
		s.epoch = epochs[0].Epoch
		epochs = nil
	}
	s.setUnusual(epochs, s.unusualParts().custom)
	return &s
}

// custom returns a plugin's metadata, which updates repeat.
func (s *Segment) custom() []byte {
	if s.hasSmallNotes {
		return s.notes.expand(s.Base).appendTo(nil)
	}
	return s.unusualParts().custom
}

// setCustom keeps no reference to b.
func (s *Segment) setCustom(b []byte) {
	n, _ := parseNotes(b)
	s.notes = smallNotes{n.TxnIndexCRC, n.LeaderEpochsCRC, int32(n.OverlapTo - s.Base)}
	var encoded [2 * notesBytes]byte
	s.hasSmallNotes = bytes.Equal(b, s.notes.expand(s.Base).appendTo(encoded[:0]))
	if s.hasSmallNotes {
		b = nil
	}
	s.setUnusual(s.unusualParts().epochs, bytes.Clone(b))
}
