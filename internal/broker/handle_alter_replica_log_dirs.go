package broker

import (
	"fmt"
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/logging/logattr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// AlterReplicaLogDirs handles API key 34, versions 1–2 (KIP-113). It starts a future replica in
// the target directory and responds; the copy continues in the background. If this broker has no
// replica of a partition, the handler reports an error, but remembers the directory and uses it if
// the broker gets a replica later.
//
// Errors by partition, in order: INVALID_TOPIC_EXCEPTION (the name is too long for the future
// replica's directory), LOG_DIR_NOT_FOUND, KAFKA_STORAGE_ERROR (the target is offline),
// INVALID_REPLICA_ASSIGNMENT (the target is cordoned), KAFKA_STORAGE_ERROR (the replica is
// offline), UNKNOWN_TOPIC_OR_PARTITION, REPLICA_NOT_AVAILABLE (no replica here).
func (b *Broker) AlterReplicaLogDirs(
	ctx *rpc.Context, req *protocol.AlterReplicaLogDirsRequest, respond func(*protocol.AlterReplicaLogDirsResponse),
) {
	type result = protocol.AlterReplicaLogDirsResponseAlterReplicaLogDirPartitionResult
	byTopic := map[string][]result{} // the request groups by directory, but the response by topic
	var accepted, rejected []string
	for _, move := range mergedMoves(req) {
		err := b.replicas.MoveTo(move.TopicPartition, move.path)
		if err == nil {
			accepted = append(accepted, fmt.Sprintf("%s to %s", move.TopicPartition, move.path))
		} else {
			rejected = append(rejected, fmt.Sprintf("%.300s: %s", move.TopicPartition, kerr.Name(kerr.Code(err))))
		}
		byTopic[move.Topic] = append(byTopic[move.Topic], result{PartitionIndex: move.Partition, ErrorCode: kerr.Code(err)})
	}
	b.env.Logger().Info("Received request to move replicas between directories",
		"accepted", logattr.List(accepted), "rejected", logattr.List(rejected), "principal", ctx.Principal)
	resp := protocol.NewAlterReplicaLogDirsResponse()
	for _, name := range slices.Sorted(maps.Keys(byTopic)) {
		resp.Results = append(resp.Results,
			protocol.AlterReplicaLogDirsResponseAlterReplicaLogDirTopicResult{TopicName: name, Partitions: byTopic[name]})
	}
	respond(resp)
}
