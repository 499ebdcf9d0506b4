package channel

import (
	"slices"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

// AsksForChange reports whether a forwarded request can change the metadata.
func AsksForChange(req protocol.Request) bool {
	switch r := req.(type) {
	case *protocol.DescribeQuorumRequest, *protocol.ListPartitionReassignmentsRequest:
		return false
	case *protocol.CreateTopicsRequest:
		return !r.ValidateOnly
	case *protocol.CreatePartitionsRequest:
		return !r.ValidateOnly
	case *protocol.AlterConfigsRequest:
		return !r.ValidateOnly
	case *protocol.IncrementalAlterConfigsRequest:
		return !r.ValidateOnly
	case *protocol.AlterClientQuotasRequest:
		return !r.ValidateOnly
	case *protocol.UpdateFeaturesRequest:
		return !r.ValidateOnly
	}
	return true
}

// MayHaveChanged reports whether the controller has accepted any part of a forwarded request.
func MayHaveChanged(resp protocol.Response) bool {
	switch r := resp.(type) {
	case *protocol.CreateTopicsResponse:
		return anyAccepted(r.Topics, func(t protocol.CreateTopicsResponseCreatableTopicResult) int16 { return t.ErrorCode })
	case *protocol.DeleteTopicsResponse:
		return anyAccepted(r.Responses, func(t protocol.DeleteTopicsResponseDeletableTopicResult) int16 { return t.ErrorCode })
	case *protocol.CreatePartitionsResponse:
		return anyAccepted(r.Results, func(t protocol.CreatePartitionsResponseCreatePartitionsTopicResult) int16 { return t.ErrorCode })
	case *protocol.AlterConfigsResponse:
		return anyAccepted(r.Responses, func(c protocol.AlterConfigsResponseAlterConfigsResourceResponse) int16 { return c.ErrorCode })
	case *protocol.IncrementalAlterConfigsResponse:
		return anyAccepted(r.Responses, func(c protocol.IncrementalAlterConfigsResponseAlterConfigsResourceResponse) int16 { return c.ErrorCode })
	case *protocol.CreateAclsResponse:
		return anyAccepted(r.Results, func(a protocol.CreateAclsResponseAclCreationResult) int16 { return a.ErrorCode })
	case *protocol.DeleteAclsResponse:
		return slices.ContainsFunc(r.FilterResults, func(f protocol.DeleteAclsResponseDeleteAclsFilterResult) bool { return len(f.MatchingAcls) > 0 })
	case *protocol.AlterClientQuotasResponse:
		return anyAccepted(r.Entries, func(e protocol.AlterClientQuotasResponseEntryData) int16 { return e.ErrorCode })
	case *protocol.AlterUserScramCredentialsResponse:
		return anyAccepted(r.Results, func(u protocol.AlterUserScramCredentialsResponseAlterUserScramCredentialsResult) int16 {
			return u.ErrorCode
		})
	case *protocol.ElectLeadersResponse:
		return slices.ContainsFunc(r.ReplicaElectionResults, func(t protocol.ElectLeadersResponseReplicaElectionResult) bool {
			return anyAccepted(t.PartitionResult, func(p protocol.ElectLeadersResponsePartitionResult) int16 { return p.ErrorCode })
		})
	case *protocol.AlterPartitionReassignmentsResponse:
		return slices.ContainsFunc(r.Responses, func(t protocol.AlterPartitionReassignmentsResponseReassignableTopicResponse) bool {
			return anyAccepted(t.Partitions, func(p protocol.AlterPartitionReassignmentsResponseReassignablePartitionResponse) int16 {
				return p.ErrorCode
			})
		})
	case *protocol.UpdateFeaturesResponse:
		return r.ErrorCode == kerr.None
	case *protocol.CreateDelegationTokenResponse:
		return r.ErrorCode == kerr.None
	case *protocol.RenewDelegationTokenResponse:
		return r.ErrorCode == kerr.None
	case *protocol.ExpireDelegationTokenResponse:
		return r.ErrorCode == kerr.None
	case *protocol.UnregisterBrokerResponse:
		return r.ErrorCode == kerr.None
	case *protocol.UnregisterControllerResponse:
		return r.ErrorCode == kerr.None
	case *protocol.AddRaftVoterResponse:
		return r.ErrorCode == kerr.None
	case *protocol.RemoveRaftVoterResponse:
		return r.ErrorCode == kerr.None
	}
	return true
}

func anyAccepted[T any](results []T, errorCode func(T) int16) bool {
	return slices.ContainsFunc(results, func(result T) bool { return errorCode(result) == kerr.None })
}
