package broker

import (
	"slices"

	"github.com/ottla-io/ottla/internal/protocol"
)

// repeatedQuestions name a partition twice in each data-path request.
func repeatedQuestions() []dataQuestion {
	two, three, other := part{"multi", 0, batchOf(2)}, part{"multi", 0, batchOf(3)}, part{"data", 0, batchOf(1)}
	empty, unknown := part{"multi", 0, []byte{}}, part{"nowhere", 0, []byte{}}
	var all []dataQuestion
	for _, q := range []dataQuestion{
		produce("twice", 9, 1, two, three), produce("twice apart", 3, -1, three, other, two),
		byIDs(produce("twice by id", 13, 1, two, other, three)), produce("twice, bad acks", 9, 5, two, three),
		produce("twice, first malformed", 9, 1, empty, two), produce("twice, last malformed", 9, 1, two, empty),
		produce("twice malformed", 9, 1, empty, empty), produce("twice unknown", 9, 1, unknown, unknown),
	} {
		all = append(all, q, listing("end", 7, nil, at("multi", 0, -1)))
	}
	remove := protocol.NewDeleteRecordsRequest()
	remove.Topics = slices.Repeat([]protocol.DeleteRecordsRequestDeleteRecordsTopic{{
		Name: "data", Partitions: []protocol.DeleteRecordsRequestDeleteRecordsPartition{{Offset: 3}, {Offset: 1}},
	}}, 2)
	epochs := protocol.NewOffsetForLeaderEpochRequest()
	epochs.Topics = slices.Repeat([]protocol.OffsetForLeaderEpochRequestOffsetForLeaderTopic{{
		Topic: "data", Partitions: []protocol.OffsetForLeaderEpochRequestOffsetForLeaderPartition{{LeaderEpoch: 0}, {LeaderEpoch: 1}},
	}}, 2)
	move := protocol.NewAlterReplicaLogDirsRequest()
	topics := []protocol.AlterReplicaLogDirsRequestAlterReplicaLogDirTopic{{Name: "data", Partitions: []int32{0, 0}}}
	move.Dirs = []protocol.AlterReplicaLogDirsRequestAlterReplicaLogDir{{Path: "/nowhere", Topics: topics}, {Path: "/elsewhere", Topics: topics}}
	return append(all,
		plain("delete records twice", 2, remove), listing("start", 7, nil, at("data", 0, -2)),
		plain("epoch twice", 4, epochs), plain("move twice", 2, move), describeProducers("data", "data"),
		listing("twice apart", 7, nil, at("data", 0, -1), at("multi", 0, -1), at("data", 0, -2)),
		fetching("twice apart", 12, nil, fetchPart{topic: "data"}, fetchPart{topic: "again"}, fetchPart{topic: "data", offset: 2}),
	)
}

// unknownCodecQuestions send a batch with codec 5 beside a good one.
func unknownCodecQuestions() []dataQuestion {
	bad, good := edited(batchOf(1), func(b []byte) { b[22] = 5 }), part{"multi", 0, batchOf(1)}
	var all []dataQuestion
	for v := int16(3); v <= 8; v++ {
		all = append(all, produce("unknown codec", v, 1, good, part{"data", 0, bad}),
			produce("unknown codec and topic", v, 1, good, part{"nowhere", 0, bad}))
	}
	return all
}
