package producer

import (
	"bytes"
	"errors"
	"testing"
	"time"
)

func snapshotOf(t *testing.T, producers int64) []byte {
	s := NewState(time.Hour)
	for id := range producers {
		s.Update(produced{id: id, offset: id, time: 77}.batch(t), nil)
	}
	return s.EncodeSnapshot()
}

func TestDamagedSnapshotIsRefused(t *testing.T) {
	for name, damage := range map[string]func([]byte) []byte{
		"empty":           func([]byte) []byte { return nil },
		"another version": func(b []byte) []byte { b[1]++; return b },
		"a flipped bit":   func(b []byte) []byte { b[len(b)-1] ^= 1; return b },
		"a wrong count":   func(b []byte) []byte { b[producerSnapshotHeader-1]--; fixCRC(b); return b },
	} {
		s := NewState(time.Hour)
		if err := s.LoadSnapshot(damage(snapshotOf(t, 2)), 0); !errors.Is(err, ErrBadSnapshot) || len(s.Entries) > 0 {
			t.Errorf("%s: %v, with %d producers", name, err, len(s.Entries))
		}
	}
}

func TestEqualStatesHaveEqualSnapshots(t *testing.T) {
	if first, second := snapshotOf(t, 100), snapshotOf(t, 100); !bytes.Equal(first, second) {
		t.Error("the order of the producers differs")
	}
}

func TestSnapshotKeepsTheLastBatchOnlyIfThereIsOne(t *testing.T) {
	s := NewState(time.Hour)
	written := produced{id: 1, count: 3, offset: 40, time: 77}.batch(t)
	s.Update(written, nil)
	s.Update(produced{id: 2, marker: commit0, offset: 43}.batch(t), commit0)
	if err := s.LoadSnapshot(s.EncodeSnapshot(), 0); err != nil {
		t.Fatal(err)
	}
	if original, _, err := s.Check(written, AppendOptions{}, nil); original.FirstOffset() != 40 || original.Timestamp != 77 {
		t.Errorf("the duplicate's original is %+v: %v", original, err)
	}
	if n := s.Entries[2].BatchCount; n != 0 {
		t.Errorf("a producer that has only a marker has %d batches", n)
	}
}
