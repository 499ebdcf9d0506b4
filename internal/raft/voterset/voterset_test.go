package voterset

import (
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestVoterSet(t *testing.T) {
	s := New(Voter{Key: ReplicaKey{ID: 3}}, Voter{Key: ReplicaKey{ID: 1, DirectoryID: [16]byte{9}}})
	if diff := cmp.Diff([]int32{1, 3}, s.IDs()); diff != "" {
		t.Error(diff)
	}
	for _, c := range []struct {
		key  ReplicaKey
		want bool
	}{
		{ReplicaKey{ID: 3, DirectoryID: [16]byte{7}}, true}, // static: any directory
		{ReplicaKey{ID: 1, DirectoryID: [16]byte{9}}, true},
		{ReplicaKey{ID: 1, DirectoryID: [16]byte{8}}, false}, // another disk
		{ReplicaKey{ID: 1}, false},
		{ReplicaKey{ID: 2}, false},
	} {
		if got := s.Contains(c.key); got != c.want {
			t.Errorf("Contains(%v) = %v", c.key, got)
		}
	}
}
