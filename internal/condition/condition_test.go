package condition

import (
	"slices"
	"testing"
	"time"
)

func TestConditionKeepsItsStartUntilCleared(t *testing.T) {
	var seconds int64
	s := NewSet(func() time.Time { seconds++; return time.Unix(seconds, 0) })
	first, second := Subject{Topic: "orders"}, Subject{Topic: "orders", Partition: 1}
	if !s.Raise(DamagedReplica, second, "a") || !s.Raise(DamagedReplica, first, "b") || s.Raise(DamagedReplica, second, "c") {
		t.Error("only the first Raise of a condition is new")
	}
	want := []Condition{{DamagedReplica, first, "b", time.Unix(2, 0)}, {DamagedReplica, second, "c", time.Unix(1, 0)}}
	if got := s.All(); !slices.Equal(got, want) {
		t.Errorf("All() = %v, want %v", got, want)
	}
	if !s.Clear(DamagedReplica, first) || s.Clear(DamagedReplica, first) {
		t.Error("only the first Clear finds the condition")
	}
	s.Raise(DiskFull, Subject{Directory: "/data"}, "")
	if active, raised := s.Count(DamagedReplica); active != 1 || raised != 2 {
		t.Errorf("Count = %d active and %d raised, want 1 and 2", active, raised)
	}
	s.ClearKind(DamagedReplica)
	if got := s.All(); len(got) != 1 || got[0].Kind != DiskFull {
		t.Errorf("after ClearKind, All() = %v", got)
	}
}
