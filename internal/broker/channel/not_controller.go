package channel

import (
	"slices"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

// IsNotController reports whether a controller rejected a request because it is not the active
// controller.
func IsNotController(resp protocol.Response) bool {
	code := kerr.NotController.Code
	switch r := resp.(type) {
	case *protocol.CreateTopicsResponse:
		return slices.ContainsFunc(r.Topics, func(t protocol.CreateTopicsResponseCreatableTopicResult) bool {
			return t.ErrorCode == code
		})
	case *protocol.DeleteTopicsResponse:
		return slices.ContainsFunc(r.Responses, func(t protocol.DeleteTopicsResponseDeletableTopicResult) bool {
			return t.ErrorCode == code
		})
	case *protocol.CreatePartitionsResponse:
		return slices.ContainsFunc(r.Results, func(t protocol.CreatePartitionsResponseCreatePartitionsTopicResult) bool {
			return t.ErrorCode == code
		})
	case *protocol.IncrementalAlterConfigsResponse:
		return slices.ContainsFunc(r.Responses, func(t protocol.IncrementalAlterConfigsResponseAlterConfigsResourceResponse) bool {
			return t.ErrorCode == code
		})
	case *protocol.AlterConfigsResponse:
		return slices.ContainsFunc(r.Responses, func(t protocol.AlterConfigsResponseAlterConfigsResourceResponse) bool {
			return t.ErrorCode == code
		})
	case *protocol.ElectLeadersResponse:
		return r.ErrorCode == code
	case *protocol.UpdateFeaturesResponse:
		return r.ErrorCode == code
	case *protocol.AlterPartitionReassignmentsResponse:
		return r.ErrorCode == code
	case *protocol.ListPartitionReassignmentsResponse:
		return r.ErrorCode == code
	case *protocol.UnregisterBrokerResponse:
		return r.ErrorCode == code
	case *protocol.UnregisterControllerResponse:
		return r.ErrorCode == code
	case *protocol.DescribeQuorumResponse:
		// Raft reports NOT_LEADER_OR_FOLLOWER for the metadata partition instead.
		return r.ErrorCode == code || slices.ContainsFunc(r.Topics, func(t protocol.DescribeQuorumResponseTopicData) bool {
			return slices.ContainsFunc(t.Partitions, func(p protocol.DescribeQuorumResponsePartitionData) bool {
				return p.ErrorCode == kerr.NotLeaderOrFollower.Code
			})
		})
	case *protocol.BrokerRegistrationResponse:
		return r.ErrorCode == code
	case *protocol.BrokerHeartbeatResponse:
		return r.ErrorCode == code
	case *protocol.ControllerRegistrationResponse:
		return r.ErrorCode == code
	case *protocol.AllocateProducerIdsResponse:
		return r.ErrorCode == code
	case *protocol.AlterPartitionResponse:
		return r.ErrorCode == code
	case *protocol.MirrorResponse:
		return r.ErrorCode == code
	case *protocol.AssignReplicasToDirsResponse:
		return r.ErrorCode == code
	case *protocol.AlterUserScramCredentialsResponse:
		return slices.ContainsFunc(r.Results, func(u protocol.AlterUserScramCredentialsResponseAlterUserScramCredentialsResult) bool {
			return u.ErrorCode == code
		})
	case *protocol.AlterClientQuotasResponse:
		return slices.ContainsFunc(r.Entries, func(e protocol.AlterClientQuotasResponseEntryData) bool {
			return e.ErrorCode == code
		})
	case *protocol.CreateAclsResponse:
		return slices.ContainsFunc(r.Results, func(a protocol.CreateAclsResponseAclCreationResult) bool {
			return a.ErrorCode == code
		})
	case *protocol.DeleteAclsResponse:
		return slices.ContainsFunc(r.FilterResults, func(f protocol.DeleteAclsResponseDeleteAclsFilterResult) bool {
			return f.ErrorCode == code
		})
	case *protocol.CreateDelegationTokenResponse:
		return r.ErrorCode == code
	case *protocol.RenewDelegationTokenResponse:
		return r.ErrorCode == code
	case *protocol.ExpireDelegationTokenResponse:
		return r.ErrorCode == code
	}
	return false
}
