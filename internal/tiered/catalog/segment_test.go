package catalog

import (
	"bytes"
	"errors"
	"reflect"
	"slices"
	"testing"

	"github.com/ottla-io/ottla/internal/storage/checkpoint"
	"github.com/ottla-io/ottla/internal/uuid"
)

func TestASegmentKeepsItsEpochsAndCustomMetadata(t *testing.T) {
	if size := reflect.TypeFor[Segment]().Size(); size > 96 {
		t.Errorf("a segment has %d bytes", size)
	}
	const base = 1 << 40
	one, usual := []checkpoint.EpochStart{{Epoch: 3, Start: base}}, Notes{TxnIndexCRC: 1, LeaderEpochsCRC: 2, OverlapTo: base}.appendTo(nil)
	for name, c := range map[string]struct {
		epochs  []checkpoint.EpochStart
		custom  []byte
		isUsual bool
	}{
		"Ottla's":              {one, usual, true},
		"Kafka's":              {one, nil, true},
		"empty metadata":       {one, []byte{}, false},
		"a plugin's":           {one, []byte("bucket"), false},
		"more after the notes": {one, append(slices.Clone(usual), 0), false},
		"an overlap":           {one, Notes{OverlapTo: base + 1, OverlapBytes: 7}.appendTo(nil), false},
		"a far offset":         {one, Notes{}.appendTo(nil), false},
		"an earlier epoch":     {[]checkpoint.EpochStart{{Epoch: 3, Start: 5}}, usual, false},
		"two epochs":           {append(slices.Clone(one), checkpoint.EpochStart{Epoch: 4, Start: base + 1}), usual, false},
	} {
		s := Segment{PartitionID: &PartitionID{Topic: "t"}, ID: uuid.UUID{1}, Base: base, Next: base + 10}.WithEpochs(c.epochs...)
		started, err1 := s.StartRecord()
		s.setCustom(c.custom)
		finished, err2 := s.UpdateRecord(CopyFinished, 1, 1)
		replayed := Catalog{}
		if err := errors.Join(err1, err2, replayed.Apply(started), replayed.Apply(finished)); err != nil {
			t.Fatal(err)
		}
		got := replayed.Partition(*s.PartitionID).Current(s)
		notes, hasNotes := got.Notes()
		wantNotes, wantsNotes := parseNotes(c.custom)
		if !slices.Equal(got.Epochs(), c.epochs) || !bytes.Equal(got.custom(), c.custom) || notes != wantNotes || hasNotes != wantsNotes {
			t.Errorf("%s: the epochs are %v, and the custom metadata is %x", name, got.Epochs(), got.custom())
		}
		if isUsual := got.unusual == nil; isUsual != c.isUsual {
			t.Errorf("%s: it fits into one object: %v", name, isUsual)
		}
	}
}

func TestAnUpdateFindsItsSegmentAnywhere(t *testing.T) {
	for count := range 6 {
		p := new(Partition)
		for i := range count {
			p.add(&Segment{ID: uuid.UUID{byte(i)}, Base: int64(i)})
		}
		for i := range count + 1 {
			p.update(uuid.UUID{byte(i)}, CopyFinished, nil, 0)
		}
		if p.Version != uint64(2*count) || slices.ContainsFunc(p.Segments, func(s *Segment) bool { return s.State != CopyFinished }) {
			t.Errorf("%d segments have had %d changes", count, p.Version)
		}
	}
}
