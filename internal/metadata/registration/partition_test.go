package registration

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/uuid"
)

func TestMerge(t *testing.T) {
	p, err := New(&metadata.PartitionRecord{
		Replicas: []int32{1, 2}, Isr: []int32{1, 2}, Leader: 1, LeaderEpoch: 4, PartitionEpoch: 9,
	})
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		change metadata.PartitionChangeRecord
		want   string
	}{
		{metadata.PartitionChangeRecord{Isr: []int32{2}, Leader: NoLeaderChange}, "isr: [1, 2] -> [2], partitionEpoch: 9 -> 10"},
		{
			metadata.PartitionChangeRecord{Leader: 1}, "leaderEpoch: 4 -> 5, partitionEpoch: 9 -> 10",
		}, // naming the same leader starts a new epoch
		{
			metadata.PartitionChangeRecord{
				Isr: []int32{}, Leader: NoLeader, EligibleLeaderReplicas: []int32{1}, LastKnownElr: []int32{1},
			},
			"isr: [1, 2] -> [], leader: 1 -> -1, leaderEpoch: 4 -> 5, elr: [] -> [1], lastKnownElr: [] -> [1], partitionEpoch: 9 -> 10",
		},
	} {
		c.change.LeaderRecoveryState = NoRecoveryChange
		next, err := p.Merge(&c.change)
		if err != nil {
			t.Fatal(err)
		}
		if diff := cmp.Diff(c.want, next.Diff(p)); diff != "" {
			t.Error(diff)
		}
	}
}

// A partition has one directory for each replica. Records from before KIP-858 list none, or any
// number of migrating ones. Any other mismatch is an error.
func TestDirectories(t *testing.T) {
	dir := uuid.UUID{5}
	for _, c := range []struct {
		directories, want []uuid.UUID
	}{
		{nil, []uuid.UUID{uuid.DirMigrating, uuid.DirMigrating}},
		{[]uuid.UUID{uuid.DirMigrating}, []uuid.UUID{uuid.DirMigrating, uuid.DirMigrating}},
		{[]uuid.UUID{dir, uuid.DirUnassigned}, []uuid.UUID{dir, uuid.DirUnassigned}},
		{[]uuid.UUID{dir}, nil},
	} {
		p, err := New(&metadata.PartitionRecord{Replicas: []int32{1, 2}, Isr: []int32{1}, Directories: c.directories})
		if c.want == nil {
			if err == nil || !strings.Contains(err.Error(), "2 replicas has 1 directories") {
				t.Errorf("%v: %v", c.directories, err)
			}
			continue
		}
		if err != nil {
			t.Errorf("%v: %v", c.directories, err)
		} else if diff := cmp.Diff(c.want, p.Directories); diff != "" {
			t.Error(diff)
		}
	}
}
