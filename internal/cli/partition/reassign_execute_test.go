package partition

import (
	"testing"

	"github.com/ottla-io/ottla/internal/storage"
)

func TestAListOfThrottledReplicasFitsIntoASetting(t *testing.T) {
	p, before := &plan{replicas: assignment{}}, assignment{}
	for topic, count := range map[string]int32{"wide": 2600, "narrow": 1} {
		for i := range count {
			tp := storage.TopicPartition{Topic: topic, Partition: i}
			p.partitions = append(p.partitions, tp)
			p.replicas[tp] = []int32{1, 3}
			before[tp] = []int32{1, 2}
		}
	}
	topics, _ := movement(p, nil, before)
	if wide, narrow := *topics["wide"][leaderReplicas], *topics["narrow"][leaderReplicas]; wide != "*" || narrow != "0:1,0:2" {
		t.Errorf("the lists are %.40s and %s", wide, narrow)
	}
}
