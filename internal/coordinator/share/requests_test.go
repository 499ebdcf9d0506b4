package share

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
	"github.com/ottla-io/ottla/test/support/requesttest"
)

var requestCheck = requesttest.Check{Start: startSubject, Surroundings: []string{"svc"}}

func TestRefusedRequestsChangeNothing(t *testing.T) {
	requestCheck.Refusals(t, 100,
		kerr.InvalidRequest, kerr.FencedLeaderEpoch, kerr.FencedStateEpoch, kerr.UnknownTopicOrPartition, kerr.CoordinatorNotAvailable)
}

func TestOverlappingRequestsHaveAnOrder(t *testing.T) { requestCheck.Overlaps(t, 100) }

func startSubject(r *requesttest.Rig) requesttest.Subject {
	svc := NewService(r.Node, Config{
		Runtime:            coordinator.Config{Topic: StateTopic, CommitTimeout: time.Second, LoadBufferSize: 1000},
		UpdatesPerSnapshot: 2, PruneInterval: time.Minute, SnapshotInterval: time.Hour,
	}, &rig{partitions: 1}, &r.Logs)
	svc.OnElection(0, 0)
	r.Settle()
	var s *shard
	svc.runtime.Do(0, "test", func(sh *shard) { s = sh }, func(err error) { panic(err) })
	r.Settle()
	return requesttest.Subject{Service: svc, State: s, Next: randomRequest}
}

func randomRequest(r *rand.Rand) requesttest.Call {
	topic, partition := uuid.UUID{15: 1}, requesttest.Pick[int32](r, 0, 0, 0, 0, 0, 0, 0, 1)
	stateEpoch, leaderEpoch := r.Int32N(3), r.Int32N(5)-1
	start := r.Int64N(10) - 1
	var req protocol.Request
	switch r.IntN(10) {
	case 0, 1:
		req = &protocol.InitializeShareGroupStateRequest{GroupId: "g", Topics: []protocol.InitializeShareGroupStateRequestInitializeStateData{{
			TopicId: topic, Partitions: []protocol.InitializeShareGroupStateRequestPartitionData{{Partition: partition, StateEpoch: stateEpoch, StartOffset: start}},
		}}}
	case 2, 3, 4:
		req = &protocol.ReadShareGroupStateRequest{GroupId: "g", Topics: []protocol.ReadShareGroupStateRequestReadStateData{{
			TopicId: topic, Partitions: []protocol.ReadShareGroupStateRequestPartitionData{{Partition: partition, LeaderEpoch: leaderEpoch}},
		}}}
	case 5:
		req = &protocol.DeleteShareGroupStateRequest{GroupId: "g", Topics: []protocol.DeleteShareGroupStateRequestDeleteStateData{{
			TopicId: topic, Partitions: []protocol.DeleteShareGroupStateRequestPartitionData{{Partition: partition}},
		}}}
	default:
		batch := protocol.WriteShareGroupStateRequestStateBatch{FirstOffset: start + 1, LastOffset: start + 4, DeliveryCount: int16(r.IntN(3))}
		req = &protocol.WriteShareGroupStateRequest{GroupId: "g", Topics: []protocol.WriteShareGroupStateRequestWriteStateData{{
			TopicId: topic, Partitions: []protocol.WriteShareGroupStateRequestPartitionData{{
				Partition: partition, StateEpoch: stateEpoch, LeaderEpoch: leaderEpoch, StartOffset: start, DeliveryCompleteCount: -1,
				StateBatches: []protocol.WriteShareGroupStateRequestStateBatch{batch},
			}},
		}}}
	}
	return requesttest.Call{Request: req}
}
