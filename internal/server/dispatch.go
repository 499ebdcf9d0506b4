package server

import (
	"github.com/ottla-io/ottla/internal/broker"
	"github.com/ottla-io/ottla/internal/broker/configadmin"
	"github.com/ottla-io/ottla/internal/controller"
	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/coordinator/sharepartition"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/server/authz"
	"github.com/ottla-io/ottla/internal/telemetry"
)

// Kind says whether a listener belongs to the broker or to the controller.
type Kind int8

// The kinds of listeners.
const (
	OnBroker Kind = iota
	OnController
)

// row is one API on one kind of listener: its versions, its authorization check and its handler.
type row struct {
	key, min, max int16 // min and max are the supported versions
	kind          Kind
	check         *authz.Check
	handler       handler
}

// apis is the dispatch table, which ApiVersions also advertises. The versions are those of Apache
// Kafka 4.4.0. The comment above each row names the file of the handler; for a forwarded API, that
// is the controller's handler. The adapters typed, typedPooled, fetch and generic are in call.go.
var apis = []row{
	// broker/handle_produce.go
	{protocol.KeyProduce, 3, 13, OnBroker, authz.InHandler, typedPooled((*broker.Broker).Produce)},
	// broker/handle_fetch.go
	{protocol.KeyFetch, 4, 18, OnBroker, authz.InHandler, fetch((*broker.Broker).Fetch)},
	// broker/handle_list_offsets.go
	{protocol.KeyListOffsets, 1, 11, OnBroker, authz.ListOffsets, typed((*broker.Broker).ListOffsets)},
	// broker/handle_metadata.go
	{protocol.KeyMetadata, 0, 13, OnBroker, authz.InHandler, typed((*broker.Broker).Metadata)},
	// coordinator/group/handle_offset_commit.go
	{protocol.KeyOffsetCommit, 2, 10, OnBroker, authz.OffsetCommit, typed((*group.Service).OffsetCommit)},
	// coordinator/group/handle_offset_fetch.go
	{protocol.KeyOffsetFetch, 1, 10, OnBroker, authz.OffsetFetch, typed((*group.Service).OffsetFetch)},
	// broker/handle_find_coordinator.go
	{protocol.KeyFindCoordinator, 0, 6, OnBroker, authz.InHandler, typed((*broker.Broker).FindCoordinator)},
	// coordinator/group/handle_join_group.go
	{protocol.KeyJoinGroup, 0, 9, OnBroker, authz.JoinGroup, typed((*group.Service).JoinGroup)},
	// coordinator/group/handle_heartbeat.go
	{protocol.KeyHeartbeat, 0, 4, OnBroker, authz.Heartbeat, typed((*group.Service).Heartbeat)},
	// coordinator/group/handle_leave_group.go
	{protocol.KeyLeaveGroup, 0, 5, OnBroker, authz.LeaveGroup, typed((*group.Service).LeaveGroup)},
	// coordinator/group/handle_sync_group.go
	{protocol.KeySyncGroup, 0, 5, OnBroker, authz.SyncGroup, typed((*group.Service).SyncGroup)},
	// coordinator/group/handle_groups.go
	{protocol.KeyDescribeGroups, 0, 6, OnBroker, authz.DescribeGroups, typed((*group.Service).DescribeGroups)},
	// coordinator/group/handle_groups.go
	{protocol.KeyListGroups, 0, 5, OnBroker, authz.ListGroups, typed((*group.Service).ListGroups)},
	// server/sasl.go
	{protocol.KeySaslHandshake, 0, 1, OnBroker, authz.Public, typed((*sasl).Handshake)},
	// server/api_versions.go
	{protocol.KeyApiVersions, 0, 5, OnBroker, authz.Public, typed((*versionsHandler).ApiVersions)},
	// broker/forward.go, controller/handle_topics.go
	{protocol.KeyCreateTopics, 2, 7, OnBroker, authz.ByController, forward},
	// controller/handle_topics.go
	{protocol.KeyDeleteTopics, 1, 6, OnBroker, authz.ByController, forward},
	// broker/handle_delete_records.go
	{protocol.KeyDeleteRecords, 0, 2, OnBroker, authz.DeleteRecords, typed((*broker.Broker).DeleteRecords)},
	// broker/handle_init_producer_id.go
	{protocol.KeyInitProducerId, 0, 5, OnBroker, authz.InitProducerID, typed((*broker.Broker).InitProducerId)},
	// broker/handle_offset_for_leader_epoch.go
	{protocol.KeyOffsetForLeaderEpoch, 2, 4, OnBroker, authz.OffsetForLeaderEpoch, typed((*broker.Broker).OffsetForLeaderEpoch)},
	// broker/handle_describe_acls.go
	{protocol.KeyDescribeAcls, 1, 3, OnBroker, authz.DescribeAcls, typed((*broker.Broker).DescribeAcls)},
	// controller/handle_security.go
	{protocol.KeyCreateAcls, 1, 3, OnBroker, authz.ByController, forward},
	// controller/handle_security.go
	{protocol.KeyDeleteAcls, 1, 3, OnBroker, authz.ByController, forward},
	// broker/configadmin/describe.go
	{protocol.KeyDescribeConfigs, 1, 4, OnBroker, authz.DescribeConfigs, typed((*configadmin.Manager).DescribeConfigs)},
	// broker/configadmin/alter.go
	{protocol.KeyAlterConfigs, 0, 2, OnBroker, authz.AlterConfigs, typed((*configadmin.Manager).AlterConfigs)},
	// broker/handle_alter_replica_log_dirs.go
	{protocol.KeyAlterReplicaLogDirs, 1, 2, OnBroker, authz.ClusterAlter, typed((*broker.Broker).AlterReplicaLogDirs)},
	// broker/handle_describe_log_dirs.go
	{protocol.KeyDescribeLogDirs, 1, 5, OnBroker, authz.ClusterDescribe, typed((*broker.Broker).DescribeLogDirs)},
	// server/sasl.go
	{protocol.KeySaslAuthenticate, 0, 2, OnBroker, authz.Public, typed((*sasl).Authenticate)},
	// controller/handle_topics.go
	{protocol.KeyCreatePartitions, 0, 3, OnBroker, authz.ByController, forward},
	// broker/handle_delegation_tokens.go
	{
		protocol.KeyCreateDelegationToken, 1, 3, OnBroker, authz.CreateDelegationToken,
		typed((*broker.Broker).CreateDelegationToken),
	},
	// broker/handle_delegation_tokens.go
	{protocol.KeyRenewDelegationToken, 1, 2, OnBroker, authz.ByController, typed((*broker.Broker).RenewDelegationToken)},
	// broker/handle_delegation_tokens.go
	{protocol.KeyExpireDelegationToken, 1, 2, OnBroker, authz.ByController, typed((*broker.Broker).ExpireDelegationToken)},
	// broker/handle_delegation_tokens.go
	{protocol.KeyDescribeDelegationToken, 1, 3, OnBroker, authz.InHandler, typed((*broker.Broker).DescribeDelegationToken)},
	// coordinator/group/handle_groups.go
	{protocol.KeyDeleteGroups, 0, 3, OnBroker, authz.DeleteGroups, typed((*group.Service).DeleteGroups)},
	// controller/handle_partitions.go
	{protocol.KeyElectLeaders, 0, 2, OnBroker, authz.ByController, forward},
	// broker/configadmin/alter.go
	{
		protocol.KeyIncrementalAlterConfigs, 0, 1, OnBroker, authz.AlterBrokerConfigs,
		typed((*configadmin.Manager).IncrementalAlterConfigs),
	},
	// controller/handle_partitions.go
	{protocol.KeyAlterPartitionReassignments, 0, 1, OnBroker, authz.ByController, forward},
	// controller/handle_partitions.go
	{protocol.KeyListPartitionReassignments, 0, 0, OnBroker, authz.ByController, forward},
	// coordinator/group/handle_offset_delete.go
	{protocol.KeyOffsetDelete, 0, 0, OnBroker, authz.OffsetDelete, typed((*group.Service).OffsetDelete)},
	// broker/handle_describe_client_quotas.go
	{
		protocol.KeyDescribeClientQuotas, 0, 1, OnBroker, authz.ClusterDescribeConfigs,
		typed((*broker.Broker).DescribeClientQuotas),
	},
	// controller/handle_security.go
	{protocol.KeyAlterClientQuotas, 0, 1, OnBroker, authz.ByController, forward},
	// broker/handle_describe_user_scram_credentials.go
	{
		protocol.KeyDescribeUserScramCredentials, 0, 0, OnBroker, authz.ClusterDescribe,
		typed((*broker.Broker).DescribeUserScramCredentials),
	},
	// controller/handle_security.go
	{protocol.KeyAlterUserScramCredentials, 0, 0, OnBroker, authz.ByController, forward},
	// raft/describe.go
	{protocol.KeyDescribeQuorum, 0, 2, OnBroker, authz.ByController, forward},
	// controller/handle_nodes.go
	{protocol.KeyUpdateFeatures, 0, 2, OnBroker, authz.ByController, forward},
	// broker/handle_describe_cluster.go
	{protocol.KeyDescribeCluster, 0, 2, OnBroker, authz.DescribeBrokers, typed((*clusterDescriber).DescribeCluster)},
	// broker/handle_describe_producers.go
	{protocol.KeyDescribeProducers, 0, 0, OnBroker, authz.DescribeProducers, typed((*broker.Broker).DescribeProducers)},
	// controller/handle_nodes.go
	{protocol.KeyUnregisterBroker, 0, 0, OnBroker, authz.ByController, forward},
	// telemetry/service.go
	{protocol.KeyGetTelemetrySubscriptions, 0, 0, OnBroker, authz.Public, typed((*telemetry.Service).GetTelemetrySubscriptions)},
	// telemetry/service.go
	{protocol.KeyPushTelemetry, 0, 0, OnBroker, authz.Public, typed((*telemetry.Service).PushTelemetry)},
	// broker/handle_list_config_resources.go
	{protocol.KeyListConfigResources, 0, 1, OnBroker, authz.ClusterDescribeConfigs, typed((*broker.Broker).ListConfigResources)},
	// broker/handle_describe_topic_partitions.go
	{protocol.KeyDescribeTopicPartitions, 0, 0, OnBroker, authz.InHandler, typed((*broker.Broker).DescribeTopicPartitions)},
	// coordinator/txn/handle_producer.go
	{protocol.KeyAddPartitionsToTxn, 0, 5, OnBroker, authz.AddPartitionsToTxn, typed((*txn.Service).AddPartitionsToTxn)},
	// coordinator/txn/handle_producer.go
	{protocol.KeyAddOffsetsToTxn, 0, 4, OnBroker, authz.AddOffsetsToTxn, typed((*txn.Service).AddOffsetsToTxn)},
	// coordinator/txn/handle_producer.go
	{protocol.KeyEndTxn, 0, 5, OnBroker, authz.EndTxn, typed((*txn.Service).EndTxn)},
	// broker/handle_write_txn_markers.go
	{protocol.KeyWriteTxnMarkers, 1, 2, OnBroker, authz.WriteTxnMarkers, typed((*broker.Broker).WriteTxnMarkers)},
	// coordinator/group/handle_txn_offset_commit.go
	{protocol.KeyTxnOffsetCommit, 0, 6, OnBroker, authz.TxnOffsetCommit, typed((*group.Service).TxnOffsetCommit)},
	// coordinator/txn/handle_admin.go
	{protocol.KeyDescribeTransactions, 0, 0, OnBroker, authz.DescribeTransactions, typed((*txn.Service).DescribeTransactions)},
	// coordinator/txn/handle_admin.go
	{protocol.KeyListTransactions, 0, 2, OnBroker, authz.ListTransactions, typed((*txn.Service).ListTransactions)},
	// coordinator/group/handle_group_heartbeats.go
	{
		protocol.KeyConsumerGroupHeartbeat, 0, 1, OnBroker, authz.ConsumerGroupHeartbeat,
		typed((*group.Service).ConsumerGroupHeartbeat),
	},
	// coordinator/group/handle_group_describes.go
	{
		protocol.KeyConsumerGroupDescribe, 0, 1, OnBroker, authz.ConsumerGroupDescribe,
		typed((*group.Service).ConsumerGroupDescribe),
	},
	// coordinator/group/handle_group_heartbeats.go
	{protocol.KeyShareGroupHeartbeat, 1, 1, OnBroker, authz.ShareGroupHeartbeat, typed((*group.Service).ShareGroupHeartbeat)},
	// coordinator/group/handle_group_describes.go
	{protocol.KeyShareGroupDescribe, 1, 1, OnBroker, authz.ShareGroupDescribe, typed((*group.Service).ShareGroupDescribe)},
	// coordinator/sharepartition/handle_share_fetch.go
	{protocol.KeyShareFetch, 1, 2, OnBroker, authz.ShareFetch, typed((*sharepartition.Manager).ShareFetch)},
	// coordinator/sharepartition/handle_share_fetch.go
	{protocol.KeyShareAcknowledge, 1, 2, OnBroker, authz.ShareAcknowledge, typed((*sharepartition.Manager).ShareAcknowledge)},
	// coordinator/share/handle_state.go
	{
		protocol.KeyInitializeShareGroupState, 0, 0, OnBroker, authz.ClusterAction,
		typed((*share.Service).InitializeShareGroupState),
	},
	// coordinator/share/handle_state.go
	{protocol.KeyReadShareGroupState, 0, 0, OnBroker, authz.ClusterAction, typed((*share.Service).ReadShareGroupState)},
	// coordinator/share/handle_state.go
	{protocol.KeyWriteShareGroupState, 0, 1, OnBroker, authz.ClusterAction, typed((*share.Service).WriteShareGroupState)},
	// coordinator/share/handle_state.go
	{protocol.KeyDeleteShareGroupState, 0, 0, OnBroker, authz.ClusterAction, typed((*share.Service).DeleteShareGroupState)},
	// coordinator/share/handle_state.go
	{
		protocol.KeyReadShareGroupStateSummary, 0, 1, OnBroker, authz.ClusterAction,
		typed((*share.Service).ReadShareGroupStateSummary),
	},
	// coordinator/group/handle_group_heartbeats.go
	{
		protocol.KeyStreamsGroupHeartbeat, 0, 1, OnBroker, authz.StreamsGroupHeartbeat,
		typed((*group.Service).StreamsGroupHeartbeat),
	},
	// coordinator/group/handle_group_describes.go
	{protocol.KeyStreamsGroupDescribe, 0, 1, OnBroker, authz.StreamsGroupDescribe, typed((*group.Service).StreamsGroupDescribe)},
	// coordinator/group/handle_share_offsets.go
	{
		protocol.KeyDescribeShareGroupOffsets, 0, 1, OnBroker, authz.DescribeShareGroupOffsets,
		typed((*group.Service).DescribeShareGroupOffsets),
	},
	// coordinator/group/handle_share_offsets.go
	{
		protocol.KeyAlterShareGroupOffsets, 0, 0, OnBroker, authz.AlterShareGroupOffsets,
		typed((*group.Service).AlterShareGroupOffsets),
	},
	// coordinator/group/handle_share_offsets.go
	{
		protocol.KeyDeleteShareGroupOffsets, 0, 0, OnBroker, authz.DeleteShareGroupOffsets,
		typed((*group.Service).DeleteShareGroupOffsets),
	},
	// coordinator/group/handle_group_heartbeats.go
	{
		protocol.KeyStreamsGroupTopologyDescriptionUpdate, 0, 0, OnBroker, authz.UpdateTopology,
		typed((*group.Service).StreamsGroupTopologyDescriptionUpdate),
	},
	// controller/handle_nodes.go
	{protocol.KeyUnregisterController, 0, 0, OnBroker, authz.ByController, forward},
	// raft/voter_change.go
	{protocol.KeyAddRaftVoter, 0, 1, OnBroker, authz.ByController, forward},
	// raft/voter_change.go
	{protocol.KeyRemoveRaftVoter, 0, 0, OnBroker, authz.ByController, forward},

	// raft/fetch.go
	{protocol.KeyFetch, 4, 18, OnController, authz.ClusterAction, fetch((*raft.Quorum).Fetch)},
	// server/sasl.go
	{protocol.KeySaslHandshake, 0, 1, OnController, authz.Public, typed((*sasl).Handshake)},
	// server/api_versions.go
	{protocol.KeyApiVersions, 0, 5, OnController, authz.Public, typed((*versionsHandler).ApiVersions)},
	// controller/handle_topics.go
	{protocol.KeyCreateTopics, 2, 7, OnController, authz.CreateTopics, typed((*controller.Controller).CreateTopics)},
	// controller/handle_topics.go
	{protocol.KeyDeleteTopics, 1, 6, OnController, authz.DeleteTopics, typed((*controller.Controller).DeleteTopics)},
	// controller/handle_security.go
	{protocol.KeyDescribeAcls, 1, 3, OnController, authz.DescribeAcls, typed((*controller.Controller).DescribeAcls)},
	// controller/handle_security.go
	{protocol.KeyCreateAcls, 1, 3, OnController, authz.ClusterAlter, typed((*controller.Controller).CreateAcls)},
	// controller/handle_security.go
	{protocol.KeyDeleteAcls, 1, 3, OnController, authz.ClusterAlter, typed((*controller.Controller).DeleteAcls)},
	// broker/configadmin/describe.go
	{protocol.KeyDescribeConfigs, 1, 4, OnController, authz.DescribeConfigs, typed((*configadmin.Manager).DescribeConfigs)},
	// controller/handle_configs.go
	{protocol.KeyAlterConfigs, 0, 2, OnController, authz.AlterConfigs, typed((*controller.Controller).AlterConfigs)},
	// server/sasl.go
	{protocol.KeySaslAuthenticate, 0, 2, OnController, authz.Public, typed((*sasl).Authenticate)},
	// controller/handle_topics.go
	{protocol.KeyCreatePartitions, 0, 3, OnController, authz.CreatePartitions, typed((*controller.Controller).CreatePartitions)},
	// controller/handle_security.go
	{
		protocol.KeyCreateDelegationToken, 1, 3, OnController, authz.CreateDelegationToken,
		typed((*controller.Controller).CreateDelegationToken),
	},
	// controller/handle_security.go
	{protocol.KeyRenewDelegationToken, 1, 2, OnController, authz.InHandler, typed((*controller.Controller).RenewDelegationToken)},
	// controller/handle_security.go
	{
		protocol.KeyExpireDelegationToken, 1, 2, OnController, authz.InHandler,
		typed((*controller.Controller).ExpireDelegationToken),
	},
	// server/broker_only.go
	{protocol.KeyDescribeDelegationToken, 1, 3, OnController, authz.Public, typed((*brokerOnly).DescribeDelegationToken)},
	// controller/handle_partitions.go
	{protocol.KeyElectLeaders, 0, 2, OnController, authz.ClusterAlter, typed((*controller.Controller).ElectLeaders)},
	// broker/configadmin/loggers.go, controller/handle_configs.go
	{
		protocol.KeyIncrementalAlterConfigs, 0, 1, OnController, authz.AlterControllerConfigs,
		typed((*configadmin.Manager).IncrementalAlterControllerConfigs),
	},
	// controller/handle_partitions.go
	{
		protocol.KeyAlterPartitionReassignments, 0, 1, OnController, authz.ClusterAlter,
		typed((*controller.Controller).AlterPartitionReassignments),
	},
	// controller/handle_partitions.go
	{
		protocol.KeyListPartitionReassignments, 0, 0, OnController, authz.ClusterDescribe,
		typed((*controller.Controller).ListPartitionReassignments),
	},
	// controller/handle_security.go
	{
		protocol.KeyAlterClientQuotas, 0, 1, OnController, authz.ClusterAlterConfigs,
		typed((*controller.Controller).AlterClientQuotas),
	},
	// server/broker_only.go
	{
		protocol.KeyDescribeUserScramCredentials, 0, 0, OnController, authz.Public,
		typed((*brokerOnly).DescribeUserScramCredentials),
	},
	// controller/handle_security.go
	{
		protocol.KeyAlterUserScramCredentials, 0, 0, OnController, authz.ClusterAlter,
		typed((*controller.Controller).AlterUserScramCredentials),
	},
	// raft/vote.go
	{protocol.KeyVote, 0, 2, OnController, authz.ClusterAction, typed((*raft.Quorum).Vote)},
	// raft/begin_epoch.go
	{protocol.KeyBeginQuorumEpoch, 0, 1, OnController, authz.ClusterAction, typed((*raft.Quorum).BeginQuorumEpoch)},
	// raft/end_epoch.go
	{protocol.KeyEndQuorumEpoch, 0, 1, OnController, authz.ClusterAction, typed((*raft.Quorum).EndQuorumEpoch)},
	// raft/describe.go
	{protocol.KeyDescribeQuorum, 0, 2, OnController, authz.ClusterDescribe, typed((*raft.Quorum).DescribeQuorum)},
	// controller/handle_partitions.go
	{protocol.KeyAlterPartition, 2, 3, OnController, authz.ClusterAction, typed((*controller.Controller).AlterPartition)},
	// controller/handle_nodes.go
	{protocol.KeyUpdateFeatures, 0, 2, OnController, authz.ClusterAlter, typed((*controller.Controller).UpdateFeatures)},
	// server/envelope.go
	{protocol.KeyEnvelope, 0, 0, OnController, authz.ClusterAction, typed((*envelopes).Open)},
	// raft/fetch_snapshot.go
	{protocol.KeyFetchSnapshot, 0, 1, OnController, authz.ClusterAction, typed((*raft.Quorum).FetchSnapshot)},
	// controller/handle_nodes.go
	{protocol.KeyDescribeCluster, 0, 2, OnController, authz.DescribeControllers, typed((*clusterDescriber).DescribeCluster)},
	// controller/handle_nodes.go
	{protocol.KeyBrokerRegistration, 0, 4, OnController, authz.ClusterAction, typed((*controller.Controller).BrokerRegistration)},
	// controller/handle_nodes.go
	{protocol.KeyBrokerHeartbeat, 0, 2, OnController, authz.ClusterAction, typed((*controller.Controller).BrokerHeartbeat)},
	// controller/handle_nodes.go
	{protocol.KeyUnregisterBroker, 0, 0, OnController, authz.ClusterAlter, typed((*controller.Controller).UnregisterBroker)},
	// controller/handle_nodes.go
	{
		protocol.KeyAllocateProducerIds, 0, 0, OnController, authz.ClusterAction,
		typed((*controller.Controller).AllocateProducerIds),
	},
	// controller/handle_nodes.go
	{
		protocol.KeyControllerRegistration, 0, 0, OnController, authz.ClusterAction,
		typed((*controller.Controller).ControllerRegistration),
	},
	// controller/handle_partitions.go
	{
		protocol.KeyAssignReplicasToDirs, 0, 0, OnController, authz.ClusterAction,
		typed((*controller.Controller).AssignReplicasToDirs),
	},
	// controller/handle_nodes.go
	{
		protocol.KeyUnregisterController, 0, 0, OnController, authz.ClusterAlter,
		typed((*controller.Controller).UnregisterController),
	},
	// raft/voter_change.go
	{protocol.KeyAddRaftVoter, 0, 1, OnController, authz.ClusterAlter, typed((*raft.Quorum).AddRaftVoter)},
	// raft/voter_change.go
	{protocol.KeyRemoveRaftVoter, 0, 0, OnController, authz.ClusterAlter, typed((*raft.Quorum).RemoveRaftVoter)},
	// raft/voter_update.go
	{protocol.KeyUpdateRaftVoter, 0, 0, OnController, authz.ClusterAction, typed((*raft.Quorum).UpdateRaftVoter)},
}

// forward hands a request to the active controller.
var forward = generic((*broker.Broker).Forward)

// Targets are the components of a node whose methods handle requests. The components of a role that
// the node lacks are nil, and their APIs are not served.
type Targets struct {
	Broker           *broker.Broker
	Groups           *group.Service
	Transactions     *txn.Service
	ShareCoordinator *share.Service
	SharePartitions  *sharepartition.Manager
	Controller       *controller.Controller
	Quorum           *raft.Quorum
	Configs          *configadmin.Manager
	Telemetry        *telemetry.Service // nil without a collector
	Reports          ReportHandler      // nil without a controller
	Usage            UsageHandler       // nil without a controller
	Mirrors          MirrorHandler      // nil without a broker

	cluster   *clusterDescriber
	versions  *versionsHandler
	sasl      *sasl
	envelopes *envelopes // nil without a controller
}

// targetOf returns the target of type T, or false if the node has none.
func targetOf[T any](t *Targets) (T, bool) {
	var none T
	for _, v := range []any{
		t.Broker, t.Groups, t.Transactions, t.ShareCoordinator, t.SharePartitions, t.Controller, t.Quorum, t.Configs, t.Telemetry,
		t.cluster, t.versions, t.sasl, t.envelopes, &brokerOnly{},
	} {
		if target, ok := v.(T); ok {
			return target, any(target) != any(none)
		}
	}
	return none, false
}

// buildTable returns the APIs that one kind of listener serves on this node, by API key.
func buildTable(t *Targets, kind Kind) map[int16]*api {
	out := map[int16]*api{}
	for _, r := range apis {
		if r.kind != kind {
			continue
		}
		if makeCall := r.handler.bind(t); makeCall != nil {
			out[r.key] = &api{
				key: r.key, min: r.min, max: r.max, name: protocol.Lookup(r.key).Name, check: r.check, newCall: makeCall,
				slots: slotsFor(r.key),
			}
		}
	}
	return out
}
