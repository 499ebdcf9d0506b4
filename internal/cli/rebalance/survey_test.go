package rebalance

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/balance"
)

func TestAReplicaInAFailedDirectoryIsLost(t *testing.T) {
	d := &disks{
		dirs: map[int32][]balance.Dir{1: {{Path: "/a"}}, 2: {{Path: "/a"}, {Path: "/b", Offline: true}}},
		logs: map[partition][]storedLog{{"t", 0}: {{broker: 1}}},
	}
	s := &survey{topicIDs: map[string][16]byte{}, rights: map[string]int32{}, replicas: map[int32]int{}, lost: map[int32]int{}}
	s.addTopic(kmsg.MetadataResponseTopic{Topic: new("t"), Partitions: []kmsg.MetadataResponseTopicPartition{
		{Leader: 1, Replicas: []int32{1, 2, 3}, ISR: []int32{1}, OfflineReplicas: []int32{2, 3}},
	}}, d, nil)
	for _, r := range s.Topics[0].Partitions[0].Replicas {
		if r.Lost != (r.Broker == 2) { // broker 3 is down, and may come back
			t.Errorf("the replica is %+v", r)
		}
	}
	s.Brokers = []balance.Broker{{ID: 1}, {ID: 2}}
	if err := new(run).checkComplete(s); err == nil || !strings.Contains(err.Error(), "failed directory of broker 2") {
		t.Errorf("a run that leaves the replica ends with %v", err)
	}
}
