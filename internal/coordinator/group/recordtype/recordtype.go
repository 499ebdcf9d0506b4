// Package recordtype names the record types of __consumer_offsets. A record's type is the first two
// bytes of its key.
//
// Called by the group coordinator and its protocol packages. Never declares a number itself: the
// numbers come from the schemas, through the generated code.
package recordtype

import "github.com/ottla-io/ottla/internal/protocol"

// The record types. Only Kafka 4.0 writes ConsumerPartitions.
var (
	LegacyOffset = new(protocol.LegacyOffsetCommitKey).RecordKey()
	Offset       = new(protocol.OffsetCommitKey).RecordKey()
	ClassicGroup = new(protocol.GroupMetadataKey).RecordKey()

	ConsumerGroup             = new(protocol.ConsumerGroupMetadataKey).RecordKey()
	ConsumerPartitions        = new(protocol.ConsumerGroupPartitionMetadataKey).RecordKey()
	ConsumerMember            = new(protocol.ConsumerGroupMemberMetadataKey).RecordKey()
	ConsumerTargetMetadata    = new(protocol.ConsumerGroupTargetAssignmentMetadataKey).RecordKey()
	ConsumerTargetMember      = new(protocol.ConsumerGroupTargetAssignmentMemberKey).RecordKey()
	ConsumerCurrentAssignment = new(protocol.ConsumerGroupCurrentMemberAssignmentKey).RecordKey()
	ConsumerRegex             = new(protocol.ConsumerGroupRegularExpressionKey).RecordKey()

	ShareGroup             = new(protocol.ShareGroupMetadataKey).RecordKey()
	ShareMember            = new(protocol.ShareGroupMemberMetadataKey).RecordKey()
	ShareTargetMetadata    = new(protocol.ShareGroupTargetAssignmentMetadataKey).RecordKey()
	ShareTargetMember      = new(protocol.ShareGroupTargetAssignmentMemberKey).RecordKey()
	ShareCurrentAssignment = new(protocol.ShareGroupCurrentMemberAssignmentKey).RecordKey()
	ShareStatePartitions   = new(protocol.ShareGroupStatePartitionMetadataKey).RecordKey()

	StreamsGroup             = new(protocol.StreamsGroupMetadataKey).RecordKey()
	StreamsMember            = new(protocol.StreamsGroupMemberMetadataKey).RecordKey()
	StreamsTargetMetadata    = new(protocol.StreamsGroupTargetAssignmentMetadataKey).RecordKey()
	StreamsTargetMember      = new(protocol.StreamsGroupTargetAssignmentMemberKey).RecordKey()
	StreamsCurrentAssignment = new(protocol.StreamsGroupCurrentMemberAssignmentKey).RecordKey()
	StreamsTopology          = new(protocol.StreamsGroupTopologyKey).RecordKey()
)
