package catalog

import (
	"errors"
	"slices"
	"testing"

	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/uuid"
)

// FuzzRemoteMetadata: whatever the records are, the catalog has only valid segments, in order.
func FuzzRemoteMetadata(f *testing.F) {
	s := Segment{PartitionID: &PartitionID{Topic: "t"}, ID: uuid.UUID{1}, Next: 10, Size: 100}.WithEpochs(checkpoint.EpochStart{})
	started, err1 := s.StartRecord()
	finished, err2 := s.WithNotes(Notes{OverlapTo: 1, OverlapBytes: 10}).UpdateRecord(CopyFinished, 1, 1)
	marked, err3 := s.MarkRecord(1, 2)
	if err := errors.Join(err1, err2, err3); err != nil {
		f.Fatal(err)
	}
	f.Add(started, finished, marked)
	f.Add(started, started, finished)
	f.Fuzz(func(t *testing.T, first, second, third []byte) {
		c := Catalog{}
		for _, value := range [][]byte{first, second, third} {
			_ = c.Apply(value) // a refused record must leave the catalog valid too
		}
		for _, p := range c {
			if !slices.IsSortedFunc(p.Segments, compareSegments) {
				t.Error("the segments are out of order")
			}
			for _, s := range p.Segments {
				if notes, _ := s.Notes(); s.Base < 0 || s.Next <= s.Base || len(s.Epochs()) == 0 || p.Current(s) != s {
					t.Errorf("the catalog has %+v with %+v", s, notes)
				}
			}
		}
	})
}
