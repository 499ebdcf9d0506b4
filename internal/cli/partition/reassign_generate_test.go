package partition

import (
	"testing"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/storage"
)

func TestAProposalKeepsEachPartitionsReplicaCount(t *testing.T) {
	current := assignment{}
	for i, replicas := range [][]int32{{1, 2}, {1, 2, 3}, {3}, {2, 3, 1}} {
		current[storage.TopicPartition{Topic: "t", Partition: int32(i)}] = replicas
	}
	proposed, err := propose(current, map[int32]*string{4: nil, 5: nil, 6: nil})
	if err != nil || len(proposed) != len(current) {
		t.Fatal(proposed, err)
	}
	for tp, replicas := range proposed {
		if len(replicas) != len(current[tp]) || replicas[0] < 4 {
			t.Errorf("%v goes from %v to %v", tp, current[tp], replicas)
		}
	}
	if proposed, err := propose(current, map[int32]*string{4: nil, 5: nil}); err == nil {
		t.Errorf("two brokers get %v", proposed)
	}
}

func TestAProposalCountsAMovingReplicaOnce(t *testing.T) {
	tp := storage.TopicPartition{Topic: "t"}
	running := map[storage.TopicPartition]admin.Reassignment{tp: {AddingReplicas: []int32{3, 4}, RemovingReplicas: []int32{1, 2}}}
	proposed, err := propose(afterMoves(assignment{tp: {3, 4, 1, 2}}, running), map[int32]*string{4: nil, 5: nil, 6: nil})
	if err != nil || len(proposed[tp]) != 2 {
		t.Error(proposed, err)
	}
}
