package broker

import (
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/limits/budget"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/rpc"
)

// DescribeLogDirs handles API key 35, versions 1–5 (KIP-113). v3 adds a top-level error, v4 the
// volume's size (KIP-827), and v5 cordoned directories. A null topic list requests all logs, and
// partitions without a replica on this broker are omitted. The lag of a replica is how far its log
// end offset is behind the high watermark. The lag of a future replica is how far it is behind the
// log end offset of the current replica.
//
// Error by directory: KAFKA_STORAGE_ERROR if it is offline.
func (b *Broker) DescribeLogDirs(
	c *rpc.Context, req *protocol.DescribeLogDirsRequest, respond func(*protocol.DescribeLogDirsResponse),
) {
	const firstTaggedVersion = 2
	resp := protocol.NewDescribeLogDirsResponse()
	var wanted map[replica.TopicPartition]bool
	if req.Topics != nil {
		wanted = map[replica.TopicPartition]bool{}
	}
	for i := range req.Topics {
		for _, p := range req.Topics[i].Partitions {
			wanted[replica.TopicPartition{Topic: req.Topics[i].Topic, Partition: p}] = true
		}
	}
	directories := b.replicas.Directories
	if wanted != nil && len(wanted) == 0 { // as from ottla health, which wants only the space
		directories = b.replicas.DirectoriesWithoutLogs
	}
	for _, d := range directories() {
		r := protocol.NewDescribeLogDirsResponseDescribeLogDirsResult()
		r.LogDir = d.Path
		if d.Err != nil {
			r.ErrorCode = kerr.KafkaStorageError.Code
		} else {
			r.TotalBytes, r.UsableBytes = d.Total, d.Usable
			r.IsCordoned = d.Cordoned && b.Image().Features.MetadataVersion().CordonedLogDirs()
			r.Topics = logsByTopic(d.Logs, wanted)
			if d.Full && c.APIVersion >= firstTaggedVersion && c.IsFromOttla() {
				r.SetFull()
			}
		}
		resp.Results = append(resp.Results, r)
	}
	if b.clientState != nil && len(resp.Results) > 0 && c.APIVersion >= firstTaggedVersion && c.IsFromOttla() {
		first := &resp.Results[0]
		first.UnknownTags = append(first.UnknownTags, wire.Tag{Number: budget.UsageTag, Value: b.clientState.Usage().Encode()})
	}
	respond(resp)
}

// logsByTopic groups logs, which must be sorted by topic. It includes only the partitions in
// wanted, or all partitions if wanted is nil.
func logsByTopic(
	logs []replica.DirectoryLog, wanted map[replica.TopicPartition]bool,
) []protocol.DescribeLogDirsResponseDescribeLogDirsTopic {
	var topics []protocol.DescribeLogDirsResponseDescribeLogDirsTopic
	for i := range logs {
		l := &logs[i]
		if wanted != nil && !wanted[l.TopicPartition] {
			continue
		}
		if n := len(topics); n == 0 || topics[n-1].Name != l.Topic {
			topics = append(topics, protocol.DescribeLogDirsResponseDescribeLogDirsTopic{Name: l.Topic})
		}
		t := &topics[len(topics)-1]
		t.Partitions = append(t.Partitions, protocol.DescribeLogDirsResponseDescribeLogDirsPartition{
			PartitionIndex: l.Partition, PartitionSize: l.Size, OffsetLag: l.Lag, IsFutureKey: l.Future,
		})
	}
	return topics
}
