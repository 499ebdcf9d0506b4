package protocol

import "testing"

func TestMayLackFrom(t *testing.T) {
	var d FetchResponsePartitionData
	if d.MayLackFrom(0) {
		t.Error("a leader that says nothing does not count as whole")
	}
	d.SetCompactionNotice(CompactionNotice{Damaged: true})
	if !d.MayLackFrom(10) {
		t.Error("the damage of an earlier release does not count")
	}
	d.SetMayLackBelow(10)
	if !d.MayLackFrom(9) || d.MayLackFrom(10) {
		t.Error("the offset does not bound the damage")
	}
}
