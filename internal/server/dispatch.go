package server

import (
	"github.com/ottla-io/ottla/internal/authz"
	"github.com/ottla-io/ottla/internal/broker"
	"github.com/ottla-io/ottla/internal/broker/configadmin"
	"github.com/ottla-io/ottla/internal/controller"
	"github.com/ottla-io/ottla/internal/coordinator/group"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/coordinator/sharepartition"
	"github.com/ottla-io/ottla/internal/coordinator/txn"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/telemetry"
)

// Kind is the kind of a listener: who is behind it.
type Kind int8

// The kinds of listeners.
const (
	OnBroker Kind = iota
	OnController
)

// row is an API on a kind of listener: the versions that are served, who may call it, and the handler.
type row struct {
	key, min, max int16
	kind          Kind
	check         *authz.Check
	handler       handler
}

// apis is the table. ApiVersions answers from it; the versions are those of Apache Kafka 4.4.0.
var apis = []row{
	{protocol.KeyProduce, 3, 13, OnBroker, authz.InHandler, typedPooled((*broker.Broker).Produce)},                                                           // broker/handle_produce.go
	{protocol.KeyFetch, 4, 18, OnBroker, authz.InHandler, fetch((*broker.Broker).Fetch)},                                                                     // broker/handle_fetch.go
	{protocol.KeyListOffsets, 1, 11, OnBroker, authz.ListOffsets, typed((*broker.Broker).ListOffsets)},                                                       // broker/handle_list_offsets.go
	{protocol.KeyMetadata, 0, 13, OnBroker, authz.InHandler, typed((*broker.Broker).Metadata)},                                                               // broker/handle_metadata.go
	{protocol.KeyOffsetCommit, 2, 10, OnBroker, authz.OffsetCommit, typed((*group.Service).OffsetCommit)},                                                    // coordinator/group/handle_offset_commit.go
	{protocol.KeyOffsetFetch, 1, 10, OnBroker, authz.OffsetFetch, typed((*group.Service).OffsetFetch)},                                                       // coordinator/group/handle_offset_fetch.go
	{protocol.KeyFindCoordinator, 0, 6, OnBroker, authz.InHandler, typed((*broker.Broker).FindCoordinator)},                                                  // broker/handle_find_coordinator.go
	{protocol.KeyJoinGroup, 0, 9, OnBroker, authz.JoinGroup, typed((*group.Service).JoinGroup)},                                                              // coordinator/group/handle_join_group.go
	{protocol.KeyHeartbeat, 0, 4, OnBroker, authz.Heartbeat, typed((*group.Service).Heartbeat)},                                                              // coordinator/group/handle_heartbeat.go
	{protocol.KeyLeaveGroup, 0, 5, OnBroker, authz.LeaveGroup, typed((*group.Service).LeaveGroup)},                                                           // coordinator/group/handle_leave_group.go
	{protocol.KeySyncGroup, 0, 5, OnBroker, authz.SyncGroup, typed((*group.Service).SyncGroup)},                                                              // coordinator/group/handle_sync_group.go
	{protocol.KeyDescribeGroups, 0, 6, OnBroker, authz.DescribeGroups, typed((*group.Service).DescribeGroups)},                                               // coordinator/group/handle_groups.go
	{protocol.KeyListGroups, 0, 5, OnBroker, authz.ListGroups, typed((*group.Service).ListGroups)},                                                           // coordinator/group/handle_groups.go
	{protocol.KeySaslHandshake, 0, 1, OnBroker, authz.Public, typed((*sasl).Handshake)},                                                                      // server/sasl.go
	{protocol.KeyApiVersions, 0, 5, OnBroker, authz.Public, typed((*versions).answer)},                                                                       // server/api_versions.go
	{protocol.KeyCreateTopics, 2, 7, OnBroker, authz.ByController, forward},                                                                                  // broker/forward.go, controller/handle_topics.go
	{protocol.KeyDeleteTopics, 1, 6, OnBroker, authz.ByController, forward},                                                                                  // controller/handle_topics.go
	{protocol.KeyDeleteRecords, 0, 2, OnBroker, authz.DeleteRecords, typed((*broker.Broker).DeleteRecords)},                                                  // broker/handle_delete_records.go
	{protocol.KeyInitProducerId, 0, 5, OnBroker, authz.InitProducerID, typed((*broker.Broker).InitProducerId)},                                               // broker/handle_init_producer_id.go
	{protocol.KeyOffsetForLeaderEpoch, 2, 4, OnBroker, authz.OffsetForLeaderEpoch, typed((*broker.Broker).OffsetForLeaderEpoch)},                             // broker/handle_offset_for_leader_epoch.go
	{protocol.KeyDescribeAcls, 1, 3, OnBroker, authz.DescribeAcls, typed((*broker.Broker).DescribeAcls)},                                                     // broker/handle_describe_acls.go
	{protocol.KeyCreateAcls, 1, 3, OnBroker, authz.ByController, forward},                                                                                    // controller/handle_security.go
	{protocol.KeyDeleteAcls, 1, 3, OnBroker, authz.ByController, forward},                                                                                    // controller/handle_security.go
	{protocol.KeyDescribeConfigs, 1, 4, OnBroker, authz.DescribeConfigs, typed((*configadmin.Manager).DescribeConfigs)},                                      // broker/configadmin/describe.go
	{protocol.KeyAlterConfigs, 0, 2, OnBroker, authz.AlterConfigs, typed((*configadmin.Manager).AlterConfigs)},                                               // broker/configadmin/alter.go
	{protocol.KeyAlterReplicaLogDirs, 1, 2, OnBroker, authz.ClusterAlter, typed((*broker.Broker).AlterReplicaLogDirs)},                                       // broker/handle_alter_replica_log_dirs.go
	{protocol.KeyDescribeLogDirs, 1, 5, OnBroker, authz.ClusterDescribe, typed((*broker.Broker).DescribeLogDirs)},                                            // broker/handle_describe_log_dirs.go
	{protocol.KeySaslAuthenticate, 0, 2, OnBroker, authz.Public, typed((*sasl).Authenticate)},                                                                // server/sasl.go
	{protocol.KeyCreatePartitions, 0, 3, OnBroker, authz.ByController, forward},                                                                              // controller/handle_topics.go
	{protocol.KeyCreateDelegationToken, 1, 3, OnBroker, authz.CreateDelegationToken, typed((*broker.Broker).CreateDelegationToken)},                          // broker/handle_delegation_tokens.go
	{protocol.KeyRenewDelegationToken, 1, 2, OnBroker, authz.ByController, typed((*broker.Broker).RenewDelegationToken)},                                     // broker/handle_delegation_tokens.go
	{protocol.KeyExpireDelegationToken, 1, 2, OnBroker, authz.ByController, typed((*broker.Broker).ExpireDelegationToken)},                                   // broker/handle_delegation_tokens.go
	{protocol.KeyDescribeDelegationToken, 1, 3, OnBroker, authz.InHandler, typed((*broker.Broker).DescribeDelegationToken)},                                  // broker/handle_delegation_tokens.go
	{protocol.KeyDeleteGroups, 0, 3, OnBroker, authz.DeleteGroups, typed((*group.Service).DeleteGroups)},                                                     // coordinator/group/handle_groups.go
	{protocol.KeyElectLeaders, 0, 2, OnBroker, authz.ByController, forward},                                                                                  // controller/handle_partitions.go
	{protocol.KeyIncrementalAlterConfigs, 0, 1, OnBroker, authz.AlterBrokerConfigs, typed((*configadmin.Manager).IncrementalAlterConfigs)},                   // broker/configadmin/alter.go
	{protocol.KeyAlterPartitionReassignments, 0, 1, OnBroker, authz.ByController, forward},                                                                   // controller/handle_partitions.go
	{protocol.KeyListPartitionReassignments, 0, 0, OnBroker, authz.ByController, forward},                                                                    // controller/handle_partitions.go
	{protocol.KeyOffsetDelete, 0, 0, OnBroker, authz.OffsetDelete, typed((*group.Service).OffsetDelete)},                                                     // coordinator/group/handle_offset_delete.go
	{protocol.KeyDescribeClientQuotas, 0, 1, OnBroker, authz.ClusterDescribeConfigs, typed((*broker.Broker).DescribeClientQuotas)},                           // broker/handle_describe_client_quotas.go
	{protocol.KeyAlterClientQuotas, 0, 1, OnBroker, authz.ByController, forward},                                                                             // controller/handle_security.go
	{protocol.KeyDescribeUserScramCredentials, 0, 0, OnBroker, authz.ClusterDescribe, typed((*broker.Broker).DescribeUserScramCredentials)},                  // broker/handle_describe_user_scram_credentials.go
	{protocol.KeyAlterUserScramCredentials, 0, 0, OnBroker, authz.ByController, forward},                                                                     // controller/handle_security.go
	{protocol.KeyDescribeQuorum, 0, 2, OnBroker, authz.ByController, forward},                                                                                // raft/describe.go
	{protocol.KeyUpdateFeatures, 0, 2, OnBroker, authz.ByController, forward},                                                                                // controller/handle_nodes.go
	{protocol.KeyDescribeCluster, 0, 2, OnBroker, authz.DescribeBrokers, typed((*broker.Broker).DescribeCluster)},                                            // broker/handle_describe_cluster.go
	{protocol.KeyDescribeProducers, 0, 0, OnBroker, authz.DescribeProducers, typed((*broker.Broker).DescribeProducers)},                                      // broker/handle_describe_producers.go
	{protocol.KeyUnregisterBroker, 0, 0, OnBroker, authz.ByController, forward},                                                                              // controller/handle_nodes.go
	{protocol.KeyGetTelemetrySubscriptions, 0, 0, OnBroker, authz.Public, typed((*telemetry.Service).GetTelemetrySubscriptions)},                             // telemetry/service.go
	{protocol.KeyPushTelemetry, 0, 0, OnBroker, authz.Public, typed((*telemetry.Service).PushTelemetry)},                                                     // telemetry/service.go
	{protocol.KeyListConfigResources, 0, 1, OnBroker, authz.ClusterDescribeConfigs, typed((*broker.Broker).ListConfigResources)},                             // broker/handle_list_config_resources.go
	{protocol.KeyDescribeTopicPartitions, 0, 0, OnBroker, authz.InHandler, typed((*broker.Broker).DescribeTopicPartitions)},                                  // broker/handle_describe_topic_partitions.go
	{protocol.KeyAddPartitionsToTxn, 0, 5, OnBroker, authz.AddPartitionsToTxn, typed((*txn.Service).AddPartitionsToTxn)},                                     // coordinator/txn/handle_producer.go
	{protocol.KeyAddOffsetsToTxn, 0, 4, OnBroker, authz.AddOffsetsToTxn, typed((*txn.Service).AddOffsetsToTxn)},                                              // coordinator/txn/handle_producer.go
	{protocol.KeyEndTxn, 0, 5, OnBroker, authz.EndTxn, typed((*txn.Service).EndTxn)},                                                                         // coordinator/txn/handle_producer.go
	{protocol.KeyWriteTxnMarkers, 1, 2, OnBroker, authz.WriteTxnMarkers, typed((*broker.Broker).WriteTxnMarkers)},                                            // broker/handle_write_txn_markers.go
	{protocol.KeyTxnOffsetCommit, 0, 6, OnBroker, authz.TxnOffsetCommit, typed((*group.Service).TxnOffsetCommit)},                                            // coordinator/group/handle_txn_offset_commit.go
	{protocol.KeyDescribeTransactions, 0, 0, OnBroker, authz.DescribeTransactions, typed((*txn.Service).DescribeTransactions)},                               // coordinator/txn/handle_admin.go
	{protocol.KeyListTransactions, 0, 2, OnBroker, authz.ListTransactions, typed((*txn.Service).ListTransactions)},                                           // coordinator/txn/handle_admin.go
	{protocol.KeyConsumerGroupHeartbeat, 0, 1, OnBroker, authz.ConsumerGroupHeartbeat, typed((*group.Service).ConsumerGroupHeartbeat)},                       // coordinator/group/handle_group_heartbeats.go
	{protocol.KeyConsumerGroupDescribe, 0, 1, OnBroker, authz.ConsumerGroupDescribe, typed((*group.Service).ConsumerGroupDescribe)},                          // coordinator/group/handle_group_describes.go
	{protocol.KeyShareGroupHeartbeat, 1, 1, OnBroker, authz.ShareGroupHeartbeat, typed((*group.Service).ShareGroupHeartbeat)},                                // coordinator/group/handle_group_heartbeats.go
	{protocol.KeyShareGroupDescribe, 1, 1, OnBroker, authz.ShareGroupDescribe, typed((*group.Service).ShareGroupDescribe)},                                   // coordinator/group/handle_group_describes.go
	{protocol.KeyShareFetch, 1, 2, OnBroker, authz.ShareFetch, typed((*sharepartition.Manager).ShareFetch)},                                                  // coordinator/sharepartition/handle_share_fetch.go
	{protocol.KeyShareAcknowledge, 1, 2, OnBroker, authz.ShareAcknowledge, typed((*sharepartition.Manager).ShareAcknowledge)},                                // coordinator/sharepartition/handle_share_fetch.go
	{protocol.KeyInitializeShareGroupState, 0, 0, OnBroker, authz.ClusterAction, typed((*share.Service).InitializeShareGroupState)},                          // coordinator/share/handle_state.go
	{protocol.KeyReadShareGroupState, 0, 0, OnBroker, authz.ClusterAction, typed((*share.Service).ReadShareGroupState)},                                      // coordinator/share/handle_state.go
	{protocol.KeyWriteShareGroupState, 0, 1, OnBroker, authz.ClusterAction, typed((*share.Service).WriteShareGroupState)},                                    // coordinator/share/handle_state.go
	{protocol.KeyDeleteShareGroupState, 0, 0, OnBroker, authz.ClusterAction, typed((*share.Service).DeleteShareGroupState)},                                  // coordinator/share/handle_state.go
	{protocol.KeyReadShareGroupStateSummary, 0, 1, OnBroker, authz.ClusterAction, typed((*share.Service).ReadShareGroupStateSummary)},                        // coordinator/share/handle_state.go
	{protocol.KeyStreamsGroupHeartbeat, 0, 1, OnBroker, authz.StreamsGroupHeartbeat, typed((*group.Service).StreamsGroupHeartbeat)},                          // coordinator/group/handle_group_heartbeats.go
	{protocol.KeyStreamsGroupDescribe, 0, 1, OnBroker, authz.StreamsGroupDescribe, typed((*group.Service).StreamsGroupDescribe)},                             // coordinator/group/handle_group_describes.go
	{protocol.KeyDescribeShareGroupOffsets, 0, 1, OnBroker, authz.DescribeShareGroupOffsets, typed((*group.Service).DescribeShareGroupOffsets)},              // coordinator/group/handle_share_offsets.go
	{protocol.KeyAlterShareGroupOffsets, 0, 0, OnBroker, authz.AlterShareGroupOffsets, typed((*group.Service).AlterShareGroupOffsets)},                       // coordinator/group/handle_share_offsets.go
	{protocol.KeyDeleteShareGroupOffsets, 0, 0, OnBroker, authz.DeleteShareGroupOffsets, typed((*group.Service).DeleteShareGroupOffsets)},                    // coordinator/group/handle_share_offsets.go
	{protocol.KeyStreamsGroupTopologyDescriptionUpdate, 0, 0, OnBroker, authz.UpdateTopology, typed((*group.Service).StreamsGroupTopologyDescriptionUpdate)}, // coordinator/group/handle_group_heartbeats.go
	{protocol.KeyUnregisterController, 0, 0, OnBroker, authz.ByController, forward},                                                                          // controller/handle_nodes.go
	{protocol.KeyAddRaftVoter, 0, 1, OnBroker, authz.ByController, forward},                                                                                  // raft/membership.go
	{protocol.KeyRemoveRaftVoter, 0, 0, OnBroker, authz.ByController, forward},                                                                               // raft/membership.go

	{protocol.KeyFetch, 4, 18, OnController, authz.ClusterAction, fetch((*raft.Quorum).Fetch)},                                                               // raft/fetch.go
	{protocol.KeySaslHandshake, 0, 1, OnController, authz.Public, typed((*sasl).Handshake)},                                                                  // server/sasl.go
	{protocol.KeyApiVersions, 0, 5, OnController, authz.Public, typed((*versions).answer)},                                                                   // server/api_versions.go
	{protocol.KeyCreateTopics, 2, 7, OnController, authz.CreateTopics, typed((*controller.Controller).CreateTopics)},                                         // controller/handle_topics.go
	{protocol.KeyDeleteTopics, 1, 6, OnController, authz.DeleteTopics, typed((*controller.Controller).DeleteTopics)},                                         // controller/handle_topics.go
	{protocol.KeyDescribeAcls, 1, 3, OnController, authz.DescribeAcls, typed((*controller.Controller).DescribeAcls)},                                         // controller/handle_security.go
	{protocol.KeyCreateAcls, 1, 3, OnController, authz.ClusterAlter, typed((*controller.Controller).CreateAcls)},                                             // controller/handle_security.go
	{protocol.KeyDeleteAcls, 1, 3, OnController, authz.ClusterAlter, typed((*controller.Controller).DeleteAcls)},                                             // controller/handle_security.go
	{protocol.KeyDescribeConfigs, 1, 4, OnController, authz.DescribeConfigs, typed((*configadmin.Manager).DescribeConfigs)},                                  // broker/configadmin/describe.go
	{protocol.KeyAlterConfigs, 0, 2, OnController, authz.AlterConfigs, typed((*controller.Controller).AlterConfigs)},                                         // controller/handle_configs.go
	{protocol.KeySaslAuthenticate, 0, 2, OnController, authz.Public, typed((*sasl).Authenticate)},                                                            // server/sasl.go
	{protocol.KeyCreatePartitions, 0, 3, OnController, authz.CreatePartitions, typed((*controller.Controller).CreatePartitions)},                             // controller/handle_topics.go
	{protocol.KeyCreateDelegationToken, 1, 3, OnController, authz.CreateDelegationToken, typed((*controller.Controller).CreateDelegationToken)},              // controller/handle_security.go
	{protocol.KeyRenewDelegationToken, 1, 2, OnController, authz.InHandler, typed((*controller.Controller).RenewDelegationToken)},                            // controller/handle_security.go
	{protocol.KeyExpireDelegationToken, 1, 2, OnController, authz.InHandler, typed((*controller.Controller).ExpireDelegationToken)},                          // controller/handle_security.go
	{protocol.KeyDescribeDelegationToken, 1, 3, OnController, authz.Public, typed((*brokerOnly).DescribeDelegationToken)},                                    // server/broker_only.go
	{protocol.KeyElectLeaders, 0, 2, OnController, authz.ClusterAlter, typed((*controller.Controller).ElectLeaders)},                                         // controller/handle_partitions.go
	{protocol.KeyIncrementalAlterConfigs, 0, 1, OnController, authz.AlterControllerConfigs, typed((*configadmin.Manager).IncrementalAlterControllerConfigs)}, // broker/configadmin/loggers.go, controller/handle_configs.go
	{protocol.KeyAlterPartitionReassignments, 0, 1, OnController, authz.ClusterAlter, typed((*controller.Controller).AlterPartitionReassignments)},           // controller/handle_partitions.go
	{protocol.KeyListPartitionReassignments, 0, 0, OnController, authz.ClusterDescribe, typed((*controller.Controller).ListPartitionReassignments)},          // controller/handle_partitions.go
	{protocol.KeyAlterClientQuotas, 0, 1, OnController, authz.ClusterAlterConfigs, typed((*controller.Controller).AlterClientQuotas)},                        // controller/handle_security.go
	{protocol.KeyDescribeUserScramCredentials, 0, 0, OnController, authz.Public, typed((*brokerOnly).DescribeUserScramCredentials)},                          // server/broker_only.go
	{protocol.KeyAlterUserScramCredentials, 0, 0, OnController, authz.ClusterAlter, typed((*controller.Controller).AlterUserScramCredentials)},               // controller/handle_security.go
	{protocol.KeyVote, 0, 2, OnController, authz.ClusterAction, typed((*raft.Quorum).Vote)},                                                                  // raft/vote.go
	{protocol.KeyBeginQuorumEpoch, 0, 1, OnController, authz.ClusterAction, typed((*raft.Quorum).BeginQuorumEpoch)},                                          // raft/epoch.go
	{protocol.KeyEndQuorumEpoch, 0, 1, OnController, authz.ClusterAction, typed((*raft.Quorum).EndQuorumEpoch)},                                              // raft/epoch.go
	{protocol.KeyDescribeQuorum, 0, 2, OnController, authz.ClusterDescribe, typed((*raft.Quorum).DescribeQuorum)},                                            // raft/describe.go
	{protocol.KeyAlterPartition, 2, 3, OnController, authz.ClusterAction, typed((*controller.Controller).AlterPartition)},                                    // controller/handle_partitions.go
	{protocol.KeyUpdateFeatures, 0, 2, OnController, authz.ClusterAlter, typed((*controller.Controller).UpdateFeatures)},                                     // controller/handle_nodes.go
	{protocol.KeyEnvelope, 0, 0, OnController, authz.ClusterAction, typed((*envelopes).Open)},                                                                // server/envelope.go
	{protocol.KeyFetchSnapshot, 0, 1, OnController, authz.ClusterAction, typed((*raft.Quorum).FetchSnapshot)},                                                // raft/fetch_snapshot.go
	{protocol.KeyDescribeCluster, 0, 2, OnController, authz.DescribeControllers, typed((*controller.Controller).DescribeCluster)},                            // controller/handle_nodes.go
	{protocol.KeyBrokerRegistration, 0, 4, OnController, authz.ClusterAction, typed((*controller.Controller).BrokerRegistration)},                            // controller/handle_nodes.go
	{protocol.KeyBrokerHeartbeat, 0, 2, OnController, authz.ClusterAction, typed((*controller.Controller).BrokerHeartbeat)},                                  // controller/handle_nodes.go
	{protocol.KeyUnregisterBroker, 0, 0, OnController, authz.ClusterAlter, typed((*controller.Controller).UnregisterBroker)},                                 // controller/handle_nodes.go
	{protocol.KeyAllocateProducerIds, 0, 0, OnController, authz.ClusterAction, typed((*controller.Controller).AllocateProducerIds)},                          // controller/handle_nodes.go
	{protocol.KeyControllerRegistration, 0, 0, OnController, authz.ClusterAction, typed((*controller.Controller).ControllerRegistration)},                    // controller/handle_nodes.go
	{protocol.KeyAssignReplicasToDirs, 0, 0, OnController, authz.ClusterAction, typed((*controller.Controller).AssignReplicasToDirs)},                        // controller/handle_partitions.go
	{protocol.KeyUnregisterController, 0, 0, OnController, authz.ClusterAlter, typed((*controller.Controller).UnregisterController)},                         // controller/handle_nodes.go
	{protocol.KeyAddRaftVoter, 0, 1, OnController, authz.ClusterAlter, typed((*raft.Quorum).AddRaftVoter)},                                                   // raft/membership.go
	{protocol.KeyRemoveRaftVoter, 0, 0, OnController, authz.ClusterAlter, typed((*raft.Quorum).RemoveRaftVoter)},                                             // raft/membership.go
	{protocol.KeyUpdateRaftVoter, 0, 0, OnController, authz.ClusterAction, typed((*raft.Quorum).UpdateRaftVoter)},                                            // raft/voter_update.go
}

// forward hands a request to the active controller.
var forward = generic((*broker.Broker).Forward)

// Targets are what the handlers of a node are methods of. Those of roles that it does not have are nil.
type Targets struct {
	Broker       *broker.Broker
	Groups       *group.Service
	Transactions *txn.Service
	ShareState   *share.Service
	Shares       *sharepartition.Manager
	Controller   *controller.Controller
	Quorum       *raft.Quorum
	Configs      *configadmin.Manager
	Telemetry    *telemetry.Service // nil without a collector

	versions  *versions
	sasl      *sasl
	envelopes *envelopes // nil without a controller
}

// targetOf finds the target of a type; false if the node has none.
func targetOf[T any](t *Targets) (T, bool) {
	var none T
	for _, v := range []any{t.Broker, t.Groups, t.Transactions, t.ShareState, t.Shares, t.Controller, t.Quorum, t.Configs, t.Telemetry, t.versions, t.sasl, t.envelopes, &brokerOnly{}} {
		if target, ok := v.(T); ok {
			return target, any(target) != any(none)
		}
	}
	return none, false
}

// bind makes the table of a kind of listener, by key.
func bind(t *Targets, kind Kind) map[int16]*api {
	out := map[int16]*api{}
	for _, r := range apis {
		if r.kind != kind {
			continue
		}
		if makeCall := r.handler.bind(t); makeCall != nil {
			out[r.key] = &api{key: r.key, min: r.min, max: r.max, name: protocol.Lookup(r.key).Name, check: r.check, make: makeCall}
		}
	}
	return out
}
