package requests

import (
	"fmt"
	"math/rand/v2"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
)

// shareStateStory sends what brokers send to a share coordinator.
func shareStateStory(s *transcript, topic uuid.UUID) {
	const group = "a:b"
	find := &protocol.FindCoordinatorRequest{KeyType: 2, CoordinatorKeys: []string{group + ":" + topic.String() + ":0"}}
	summarize := func(version int16) int16 {
		return tell[*protocol.ReadShareGroupStateSummaryResponse](s, "summary", version, &protocol.ReadShareGroupStateSummaryRequest{
			GroupId: group, Topics: []protocol.ReadShareGroupStateSummaryRequestReadStateSummaryData{
				{TopicId: topic, Partitions: make([]protocol.ReadShareGroupStateSummaryRequestPartitionData, 1)},
			},
		}).Results[0].Partitions[0].ErrorCode
	}
	initialize := func(partition, stateEpoch int32, start int64) {
		p := []protocol.InitializeShareGroupStateRequestPartitionData{{Partition: partition, StateEpoch: stateEpoch, StartOffset: start}}
		tell[*protocol.InitializeShareGroupStateResponse](s, fmt.Sprint(partition, stateEpoch, start), 0, &protocol.InitializeShareGroupStateRequest{
			GroupId: group, Topics: []protocol.InitializeShareGroupStateRequestInitializeStateData{{TopicId: topic, Partitions: p}},
		})
	}
	read := func(leaderEpoch int32) {
		p := []protocol.ReadShareGroupStateRequestPartitionData{{LeaderEpoch: leaderEpoch}}
		tell[*protocol.ReadShareGroupStateResponse](s, fmt.Sprint("leader epoch ", leaderEpoch), 0, &protocol.ReadShareGroupStateRequest{
			GroupId: group, Topics: []protocol.ReadShareGroupStateRequestReadStateData{{TopicId: topic, Partitions: p}},
		})
	}
	write := func(stateEpoch, leaderEpoch int32, start int64, batches ...protocol.WriteShareGroupStateRequestStateBatch) {
		p := []protocol.WriteShareGroupStateRequestPartitionData{
			{StateEpoch: stateEpoch, LeaderEpoch: leaderEpoch, StartOffset: start, DeliveryCompleteCount: int32(len(s.lines) % 7), StateBatches: batches},
		}
		tell[*protocol.WriteShareGroupStateResponse](s, fmt.Sprint(stateEpoch, leaderEpoch, start), int16(start%2), &protocol.WriteShareGroupStateRequest{
			GroupId: group, Topics: []protocol.WriteShareGroupStateRequestWriteStateData{{TopicId: topic, Partitions: p}},
		})
	}
	s.quietly(func() {
		s.eventually("a share coordinator", func() bool {
			return ask[*protocol.FindCoordinatorResponse](s.conn, 6, find).Coordinators[0].ErrorCode == 0 && summarize(1) == 0
		})
	})
	tell[*protocol.FindCoordinatorResponse](s, "invalid keys", 6, &protocol.FindCoordinatorRequest{KeyType: 2, CoordinatorKeys: []string{"g", "g:t:0"}})
	summarize(1)
	read(0)
	write(0, 0, 0)
	initialize(7, 2, -1)
	initialize(0, -1, -1)
	initialize(0, 2, -1)
	initialize(0, 1, -1)
	read(3)
	read(2)
	write(1, 3, 0)
	write(2, 2, 0)
	random := rand.New(rand.NewPCG(1, 1))
	for round := range int64(10) {
		batches := make([]protocol.WriteShareGroupStateRequestStateBatch, 3)
		for i := range batches {
			b := &batches[i]
			b.FirstOffset, b.DeliveryState, b.DeliveryCount = random.Int64N(40), int8(2*random.IntN(3)), int16(1+random.IntN(3))
			b.LastOffset = b.FirstOffset + random.Int64N(10)
		}
		write(2, 3, round+random.Int64N(4), batches...)
		read(3)
		summarize(int16(round % 2))
	}
	initialize(0, 3, 5)
	summarize(1)
	for range 2 {
		tell[*protocol.DeleteShareGroupStateResponse](s, "two partitions", 0, &protocol.DeleteShareGroupStateRequest{
			GroupId: group, Topics: []protocol.DeleteShareGroupStateRequestDeleteStateData{
				{TopicId: topic, Partitions: []protocol.DeleteShareGroupStateRequestPartitionData{{}, {Partition: 7}}},
			},
		})
	}
}
