package replica

import (
	"testing"

	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/uuid"
)

func TestATopicsTrafficOutlastsItsPartitions(t *testing.T) {
	w := newWorld(t)
	staying := w.create("t", 1, 1)
	second := partitionRecord(1, 1)
	second.PartitionId = 1
	w.replay(second)
	leaving, err := w.Partition(TopicPartition{Topic: "t", Partition: 1})
	must(t, err)
	w.produceToAll(AcksLeader, []*Partition{staying, leaving}, func(*Append) {})

	move := metadata.NewPartitionChangeRecord()
	move.TopicId, move.PartitionId, move.Leader = staying.ID, 1, 2
	move.Replicas, move.Isr, move.Directories = []int32{2}, []int32{2}, []uuid.UUID{{}}
	w.replay(move)
	_, err = w.Partition(leaving.Name())
	if got := staying.Traffic().Sum(func(p *PartitionTraffic) int64 { return p.ProduceRequests.Load() }); got != 2 || err == nil {
		t.Errorf("the topic has counted %d appends, want 2; the lookup of the moved partition returns %v", got, err)
	}
}
