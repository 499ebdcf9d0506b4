package producer

import (
	"testing"
	"time"
)

func TestFirstBatch(t *testing.T) {
	s := NewState(time.Hour)
	for i, c := range []struct {
		produced
		leaderEpoch          int32
		isWritten, isRefused bool
	}{
		{produced: produced{id: 1, sequence: 0}},
		{produced: produced{id: -1, sequence: 5}},
		{produced: produced{id: 1, marker: commit0}},
		{produced: produced{id: 1, sequence: 5}, isWritten: true},

		{produced: produced{id: 1, sequence: 5}, isRefused: true},
		{produced: produced{id: 2, sequence: 5}, isRefused: true},
		{produced: produced{id: 1, sequence: 6}, isRefused: true},
		{produced: produced{id: 1, sequence: 5, epoch: 1}, isRefused: true},
		{produced: produced{id: 1, sequence: 5}, leaderEpoch: 1, isRefused: true},

		// Another producer's records do not let a later batch pass.
		{produced: produced{id: 3, sequence: 5}, isWritten: true},
		{produced: produced{id: 1, sequence: 6}, isWritten: true, isRefused: true},
		{produced: produced{id: 1, sequence: 5}, isWritten: true},
		{produced: produced{id: 1, sequence: 6}, isWritten: true},
		{produced: produced{id: 2, sequence: 4}},
	} {
		if err := s.CheckFirst(c.batch(t), c.leaderEpoch, !c.isWritten); (err != nil) != c.isRefused {
			t.Errorf("step %d: %v", i, err)
		}
	}
}

func TestRefusedFirstBatchesAreBounded(t *testing.T) {
	s := NewState(time.Hour)
	for id := range int64(maxRefusedFirst + 1) {
		if err := s.CheckFirst(produced{id: id, sequence: 5}.batch(t), 0, true); (err != nil) != (id < maxRefusedFirst) {
			t.Errorf("producer %d: %v", id, err)
		}
	}
}
