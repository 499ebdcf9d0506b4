package broker

import (
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// AlterReplicaLogDirs is key 34, versions 1–2 (KIP-113). v2 is flexible. Path: directory → a copy begins there → answer; the copying goes on in
// the background (replica/mover.go). For a partition that is not here yet it is noted where to make it, and answered that it is not here.
//
// Errors of a partition, in this order: 17 its name is too long for the copy's folder, 57 no such directory, 56 that is offline, 39 it is cordoned,
// 56 the replica is offline, 3 unknown, 9 the partition is others'.
func (b *Broker) AlterReplicaLogDirs(_ *rpc.Context, req *protocol.AlterReplicaLogDirsRequest, respond func(*protocol.AlterReplicaLogDirsResponse)) {
	topics := map[string][]protocol.AlterReplicaLogDirsResponseAlterReplicaLogDirPartitionResult{} // one may be on its way to several directories
	for _, move := range mergedMoves(req) {
		err := b.data.MoveTo(move.TopicPartition, move.path)
		if err != nil {
			b.env.Logger().Warn("Unable to alter log dirs for "+move.String(), "err", err)
		}
		topics[move.Topic] = append(topics[move.Topic], protocol.AlterReplicaLogDirsResponseAlterReplicaLogDirPartitionResult{PartitionIndex: move.Partition, ErrorCode: kerr.Code(err)})
	}
	resp := protocol.NewAlterReplicaLogDirsResponse()
	for _, name := range sortedKeys(topics) {
		resp.Results = append(resp.Results, protocol.AlterReplicaLogDirsResponseAlterReplicaLogDirTopicResult{TopicName: name, Partitions: topics[name]})
	}
	respond(resp)
}
