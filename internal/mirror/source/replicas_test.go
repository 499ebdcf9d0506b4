package source

import "testing"

func TestAReassignmentAddsNoReplicasToACopy(t *testing.T) {
	topic := &Topic{ReplicationFactor: 2, mostSettled: 3, Replicas: [][]int32{{1, 2}, {1, 2, 3}, {1, 2, 3, 4, 5, 6}}, ShrunkISRs: map[int32]int{2: 4}}
	for partition, want := range []int{2, 3, 3} {
		if got := topic.ReplicasOf(int32(partition)); got != want {
			t.Errorf("partition %d: got %d replicas, want %d", partition, got, want)
		}
	}
}
