package server

import (
	"strings"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

// This file says which errors stay out of the table of refusals. Every error that it does not name goes in.

// weight says what an error means for the client that gets it.
type weight int8

const (
	fault   weight = iota // the client cannot go on until someone changes something
	routine               // a correct client gets the error for a moment, so it is a fault only if it lasts
	answer                // the error is a step of the protocol, or the answer to a question
)

var weights = weightsByCode(map[weight][]*kerr.Error{
	answer: {
		// Steps of the protocols for groups, sessions, transactions and metrics.
		kerr.MemberIdRequired, kerr.RebalanceInProgress, kerr.StaleMemberEpoch, kerr.ConcurrentTransactions, kerr.DuplicateSequenceNumber,
		kerr.FetchSessionIdNotFound, kerr.InvalidFetchSessionEpoch, kerr.FetchSessionTopicIdError, kerr.ShareSessionNotFound,
		kerr.InvalidShareSessionEpoch, kerr.UnknownSubscriptionId, kerr.OffsetMovedToTieredStorage,
		// There was nothing to do, or another part of the request has the actual error.
		kerr.ElectionNotNeeded, kerr.NoReassignmentInProgress, kerr.OperationNotAttempted, kerr.ReplicaNotAvailable,
		// The table counts these as a closed connection and as a throttled request.
		kerr.SaslAuthenticationFailed, kerr.UnsupportedSaslMechanism, kerr.ThrottlingQuotaExceeded,
	},
	routine: {
		// A leader, a coordinator or the controller moves.
		kerr.NotLeaderOrFollower, kerr.LeaderNotAvailable, kerr.FencedLeaderEpoch, kerr.UnknownLeaderEpoch, kerr.OffsetNotAvailable,
		kerr.NotEnoughReplicas, kerr.NotEnoughReplicasAfterAppend, kerr.RequestTimedOut, kerr.NetworkException, kerr.KafkaStorageError,
		kerr.BrokerNotAvailable, kerr.OutOfOrderSequenceNumber, kerr.UnknownProducerId, kerr.RebootstrapRequired,
		kerr.NotCoordinator, kerr.CoordinatorNotAvailable, kerr.CoordinatorLoadInProgress, kerr.NotController,
		kerr.PreferredLeaderNotAvailable, kerr.FencedStateEpoch,
		// A topic is created or deleted, or an application makes sure at its start that a topic exists. noteRefusals
		// counts a topic that does not exist at once.
		kerr.UnknownTopicOrPartition, kerr.UnknownTopicId, kerr.InconsistentTopicId, kerr.TopicAlreadyExists,
		// A group rebalances.
		kerr.UnknownMemberId, kerr.IllegalGeneration, kerr.FencedMemberEpoch, kerr.UnstableOffsetCommit,
	},
})

func weightsByCode(byWeight map[weight][]*kerr.Error) map[int16]weight {
	byCode := map[int16]weight{}
	for w, errs := range byWeight {
		for _, err := range errs {
			byCode[err.Code] = w
		}
	}
	return byCode
}

// weightOf returns what an error code in the call's response means.
func (x *call) weightOf(code int16) weight {
	isDenial := code == kerr.TopicAuthorizationFailed.Code || code == kerr.GroupAuthorizationFailed.Code ||
		code == kerr.TransactionalIdAuthorizationFailed.Code
	switch key := x.api.key; {
	case weights[code] == answer, key == protocol.KeyApiVersions && code == kerr.UnsupportedVersion.Code:
		return answer
	case key == protocol.KeyReport, key == protocol.KeyUsage: // a broker sends these to controllers that may not be active
		return answer
	case x.isFromNode(): // a node repeats its request until it succeeds; the table keeps only the errors of its set-up
		return routine
	case key == protocol.KeyDescribeConfigs, x.isQuestion() && !isDenial:
		// Clients ask about things that may not exist, and for settings and facts of the cluster that they can do without.
		return answer
	case key == protocol.KeyOffsetFetch && code == kerr.GroupIdNotFound.Code:
		return answer
	}
	return weights[code]
}

// isQuestion reports whether the request only asks for a description or a listing, as tools and monitors do.
func (x *call) isQuestion() bool {
	if req, ok := x.decoded().(*protocol.MetadataRequest); ok {
		return req.Topics == nil
	}
	return x.api.key != protocol.KeyListOffsets && (strings.Contains(x.api.name, "Describe") || strings.HasPrefix(x.api.name, "List"))
}

// isFromNode reports whether the request is one that nodes send to each other.
func (x *call) isFromNode() bool {
	switch x.api.key {
	case protocol.KeyFetch:
		return x.isPush || x.fetchTimes == &x.conn.server.followerFetches || x.conn.listener.kind == OnController
	case protocol.KeyCreateTopics: // a broker creates the internal topics
		return x.conn.listener.kind == OnController
	case protocol.KeyAddPartitionsToTxn:
		return x.ctx.APIVersion >= 4
	case protocol.KeyFetchSnapshot, protocol.KeyControllerRegistration, protocol.KeyAssignReplicasToDirs, protocol.KeyUpdateRaftVoter:
		return true
	case protocol.KeyAddRaftVoter: // auto-join, unlike a tool, does not wait for the commit, and may repeat a request that has succeeded
		req, ok := x.decoded().(*protocol.AddRaftVoterRequest)
		return ok && !req.AckWhenCommitted
	case protocol.KeyDescribeQuorum, protocol.KeyUpdateFeatures: // tools send these, although their schemas have ClusterAction
		return false
	}
	return protocol.Lookup(x.api.key).ClusterAction
}

// decoded returns the call's request, or nil if it has none.
func (x *call) decoded() protocol.Request {
	if x.exchange == nil {
		return nil
	}
	req, _ := x.exchange.request().(protocol.Request)
	return req
}
