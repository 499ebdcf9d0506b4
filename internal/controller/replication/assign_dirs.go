package replication

import (
	"slices"

	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
)

// AssignReplicasToDirs returns the records that store the directory of each of a broker's replicas
// (KIP-858). A replica that is assigned to an offline directory also leaves the ISR. One that comes
// from an offline directory leaves the ELR, because its broker may have created an empty log in its place.
func (m *Manager) AssignReplicasToDirs(
	req *protocol.AssignReplicasToDirsRequest,
) (operation.Result[*protocol.AssignReplicasToDirsResponse], error) {
	resp := protocol.NewAssignReplicasToDirsResponse()
	res := operation.Result[*protocol.AssignReplicasToDirsResponse]{Response: resp}
	if !m.features.MetadataVersion().DirectoryAssignment() {
		return res, operation.Rejectf(kerr.UnsupportedVersion,
			"directory assignments need metadata.version %s", metadata.V3_7_IV2)
	}
	brokerID := req.BrokerId
	if err := m.cluster.CheckBrokerEpoch(brokerID, req.BrokerEpoch); err != nil {
		return res, err
	}
	var offlineReplicas []topicPartition
	isListed := map[topicPartition]bool{}
	for i := range req.Directories {
		dir := &req.Directories[i]
		dirResult := protocol.AssignReplicasToDirsResponseDirectoryData{Id: dir.Id}
		offline := !m.cluster.IsDirOnline(brokerID, dir.Id)
		for j := range dir.Topics {
			topicResult := protocol.AssignReplicasToDirsResponseTopicData{TopicId: dir.Topics[j].TopicId}
			for _, replica := range dir.Topics[j].Partitions {
				result := protocol.AssignReplicasToDirsResponsePartitionData{PartitionIndex: replica.PartitionIndex}
				tp := topicPartition{dir.Topics[j].TopicId, replica.PartitionIndex}
				switch t, p := m.find(tp); {
				case t == nil:
					result.ErrorCode = kerr.UnknownTopicId.Code
				case p == nil:
					result.ErrorCode = kerr.UnknownTopicOrPartition.Code
				case !slices.Contains(p.Replicas, brokerID):
					result.ErrorCode = kerr.NotLeaderOrFollower.Code
				default:
					builder := m.newBuilder(p, t, replica.PartitionIndex)
					builder.TargetDirs = map[int32]uuid.UUID{brokerID: dir.Id}
					if !offline && !m.cluster.IsDirOnline(brokerID, p.Directory(brokerID)) {
						builder.UncleanShutdownReplicas = []int32{brokerID}
					}
					if record, ok := builder.Build(); ok {
						res.Records = append(res.Records, record)
					}
					if offline && !isListed[tp] {
						isListed[tp] = true
						offlineReplicas = append(offlineReplicas, tp)
					}
				}
				if result.ErrorCode != kerr.None {
					// The topic was deleted, or the replica was moved, while the request was in
					// flight.
					m.logger.Debug("Rejected directory assignment",
						"broker", brokerID, "topicId", tp.topicID, "partition", tp.partition,
						"error", kerr.Name(result.ErrorCode))
				}
				topicResult.Partitions = append(topicResult.Partitions, result)
			}
			dirResult.Topics = append(dirResult.Topics, topicResult)
		}
		resp.Directories = append(resp.Directories, dirResult)
	}
	res.Records = append(res.Records, m.removeOfflineReplicas(brokerID, offlineReplicas)...)
	return res, nil
}

// removeOfflineReplicas returns the records that take a broker out of the ISRs of the given
// partitions.
func (m *Manager) removeOfflineReplicas(brokerID int32, partitions []topicPartition) (records []metadata.Versioned) {
	slices.SortFunc(partitions, compareTopicPartition)
	changeFuncFor := m.changesAfter(removal(brokerID))
	var summary Summary
	for _, tp := range partitions {
		t, p := m.find(tp)
		if record, ok := changeFuncFor(t)(tp.partition, p); ok {
			records = append(records, record)
			summary.add(t, p, record)
		}
	}
	if len(records) > 0 {
		m.logger.Info("Removed offline replicas from the ISR",
			summary.Attrs("broker", brokerID, "reason", "their log directory has failed")...)
	}
	return records
}
