package sharepartition

import (
	"cmp"
	"errors"
	"maps"
	"slices"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// maxMemberID is the length of a UUID in its longer text form.
const maxMemberID = 36

type partitionResult = protocol.ShareFetchResponsePartitionData

// ShareFetch (78), versions 1-2: v2 has the record limit mode and lock renewal.
//
// Path: session → acknowledgements → acquire, or wait for records → the acknowledgements are stored
// → respond.
// Errors: UNSUPPORTED_VERSION, INVALID_REQUEST, SHARE_SESSION_NOT_FOUND, INVALID_SHARE_SESSION_EPOCH,
// SHARE_SESSION_LIMIT_REACHED. By partition: fetchErrors; for acknowledgements also INVALID_REQUEST,
// INVALID_RECORD_STATE and COORDINATOR_NOT_AVAILABLE.
func (m *Manager) ShareFetch(ctx *rpc.Context, req *protocol.ShareFetchRequest, respond func(*protocol.ShareFetchResponse)) {
	m.serve(&exchange{ctx: ctx, req: req, respond: respond})
}

// ShareAcknowledge (79), versions 1-2, is a ShareFetch that neither fetches nor opens a session.
func (m *Manager) ShareAcknowledge(ctx *rpc.Context, req *protocol.ShareAcknowledgeRequest, respond func(*protocol.ShareAcknowledgeResponse)) {
	asFetch := &protocol.ShareFetchRequest{GroupId: req.GroupId, MemberId: req.MemberId, ShareSessionEpoch: req.ShareSessionEpoch, IsRenewAck: req.IsRenewAck}
	for _, t := range req.Topics {
		topic := protocol.ShareFetchRequestFetchTopic{TopicId: t.TopicId}
		for _, p := range t.Partitions {
			batches := coordinator.ListField(p.AcknowledgementBatches, func(b protocol.ShareAcknowledgeRequestAcknowledgementBatch) ackBatch { return ackBatch(b) })
			topic.Partitions = append(topic.Partitions, protocol.ShareFetchRequestFetchPartition{PartitionIndex: p.PartitionIndex, AcknowledgementBatches: batches})
		}
		asFetch.Topics = append(asFetch.Topics, topic)
	}
	m.serve(&exchange{ctx: ctx, req: asFetch, ackOnly: true, respond: func(r *protocol.ShareFetchResponse) { respond(acknowledgeResponse(r)) }})
}

func acknowledgeResponse(r *protocol.ShareFetchResponse) *protocol.ShareAcknowledgeResponse {
	resp := &protocol.ShareAcknowledgeResponse{ErrorCode: r.ErrorCode, ErrorMessage: r.ErrorMessage, AcquisitionLockTimeoutMs: r.AcquisitionLockTimeoutMs}
	for _, t := range r.Responses {
		topic := protocol.ShareAcknowledgeResponseShareAcknowledgeTopicResponse{TopicId: t.TopicId}
		for _, p := range t.Partitions {
			topic.Partitions = append(topic.Partitions, protocol.ShareAcknowledgeResponsePartitionData{
				PartitionIndex: p.PartitionIndex, ErrorCode: p.AcknowledgeErrorCode, ErrorMessage: p.AcknowledgeErrorMessage,
				CurrentLeader: protocol.ShareAcknowledgeResponseLeaderIdAndEpoch(p.CurrentLeader),
			})
		}
		resp.Responses = append(resp.Responses, topic)
	}
	for _, e := range r.NodeEndpoints {
		resp.NodeEndpoints = append(resp.NodeEndpoints, protocol.ShareAcknowledgeResponseNodeEndpoint(e))
	}
	return resp
}

// exchange is one request until its response.
type exchange struct {
	ctx     *rpc.Context
	req     *protocol.ShareFetchRequest
	ackOnly bool
	respond func(*protocol.ShareFetchResponse)

	lane    *lane
	results map[share.Key]*partitionResult
	pending int // parts that the response waits for
}

func (m *Manager) serve(x *exchange) {
	req, member := x.req, coordinator.StringOrEmpty(x.req.MemberId)
	switch {
	case m.host.FeatureLevel("share.version") < 1:
		x.refuse(kerr.UnsupportedVersion)
	case coordinator.StringOrEmpty(req.GroupId) == "" || member == "" || len(member) > maxMemberID:
		x.refuse(coordinator.InvalidRequest("The request needs a group id, and a member id of at most 36 characters."))
	case req.IsRenewAck && req.MaxBytes|req.MinBytes|req.MaxRecords|req.MaxWaitMs != 0:
		x.refuse(coordinator.InvalidRequest("A request that renews locks must not ask for records."))
	case req.MaxRecords < 0:
		x.refuse(coordinator.InvalidRequest("MaxRecords must not be negative."))
	case req.ShareAcquireMode != 0 && req.ShareAcquireMode != recordLimitMode:
		x.refuse(coordinator.InvalidRequest("ShareAcquireMode must be 0 for whole batches, or 1 for a limit on records."))
	case !m.post(*req.GroupId, x.run):
		x.refuse(kerr.ShareSessionNotFound)
	}
}

func (x *exchange) refuse(err error) {
	resp := protocol.NewShareFetchResponse()
	resp.ErrorCode, resp.ErrorMessage = coordinator.ErrorFields(err)
	x.send(resp)
}

func (x *exchange) send(resp *protocol.ShareFetchResponse) {
	if x.respond(resp); x.lane != nil {
		x.lane.responded()
	}
}

// named yields the partitions of the request with their acknowledgements.
func (x *exchange) named(yield func(share.Key, []ackBatch) bool) {
	for _, t := range x.req.Topics {
		for _, p := range t.Partitions {
			if !yield(share.Key{Group: x.lane.group, Topic: t.TopicId, Partition: p.PartitionIndex}, p.AcknowledgementBatches) {
				return
			}
		}
	}
}

func (x *exchange) session() (*session, error) {
	switch {
	case x.req.ShareSessionEpoch != openEpoch:
		return x.lane.continueSession(x.ctx, *x.req.MemberId, x.req.ShareSessionEpoch)
	case x.ackOnly:
		return nil, kerr.InvalidShareSessionEpoch
	}
	for _, batches := range x.named {
		if len(batches) > 0 {
			return nil, coordinator.InvalidRequest("The first request of a session cannot acknowledge records.")
		}
	}
	return x.lane.openSession(x.ctx, *x.req.MemberId)
}

func (x *exchange) run(l *lane) {
	x.lane, x.results, x.pending = l, make(map[share.Key]*partitionResult), 1
	s, err := x.session()
	if errors.Is(err, kerr.ShareSessionLimitReached) {
		x.afterMaxWait(x.retryOpening)
		return
	}
	grows := !x.ackOnly && x.req.ShareSessionEpoch != closeEpoch
	if err == nil && grows {
		if err = x.admit(s); err != nil {
			l.closeSession(s)
		}
	}
	if errors.Is(err, kerr.ShareSessionLimitReached) {
		x.afterMaxWait(func() { x.refuse(err) })
		return
	} else if err != nil {
		x.refuse(err)
		return
	}
	for key, batches := range x.named {
		if grows {
			l.remember(s, key)
		}
		if x.ackOnly || len(batches) > 0 {
			x.acknowledge(key, batches)
		}
	}
	for _, t := range x.req.ForgottenTopicsData {
		l.forget(s, coordinator.ListField(t.Partitions, func(p int32) share.Key { return share.Key{Group: l.group, Topic: t.TopicId, Partition: p} })...)
	}
	if x.req.ShareSessionEpoch == closeEpoch {
		l.closeSession(s)
	} else if !x.ackOnly && !x.req.IsRenewAck {
		x.startFetch(s)
	}
	x.partDone()
}

// afterMaxWait delays a refusal, which keeps clients from spinning.
func (x *exchange) afterMaxWait(fn func()) {
	x.lane.queue.After(duration.Millis(max(x.req.MaxWaitMs, 0)), "share session limit", fn)
}

// retryOpening serves a request that found the broker at its limit of sessions, if one has ended since. A new
// connection can overtake the close of the one that it replaces, because each has its own goroutine.
func (x *exchange) retryOpening() {
	l := x.lane
	hasMovedOn := l.sessions[*x.req.MemberId] != nil
	if hasMovedOn || l.sessionCount.Load() >= membership.Number(l.host, "", maxSessions) {
		x.refuse(kerr.ShareSessionLimitReached)
		return
	}
	x.req.MaxWaitMs = 0
	x.run(l)
}

func (x *exchange) acknowledge(key share.Key, batches []ackBatch) {
	x.pending++
	done := func(err error) {
		if r := x.result(key); err != nil {
			r.AcknowledgeErrorCode, r.AcknowledgeErrorMessage = coordinator.ErrorFields(err)
		}
		x.partDone()
	}
	p := x.lane.current(key)
	if err := cmp.Or(validateAcks(batches, x.req.IsRenewAck), x.authorize(key)); err != nil || len(batches) == 0 {
		done(err)
	} else if p == nil {
		_, err := x.lane.host.OpenLog(key.Topic, key.Partition)
		done(cmp.Or[error](err, kerr.InvalidRecordState))
	} else {
		p.acknowledge(*x.req.MemberId, batches, done)
	}
}

// authorize fails unless the client may read a partition's topic. Each request checks all partitions
// of its session, so that a revoked ACL takes effect.
func (x *exchange) authorize(key share.Key) error {
	if x.ctx.Authorizer == nil {
		return nil
	}
	switch topic, known := x.lane.host.TopicByID(key.Topic); {
	case !known:
		return kerr.UnknownTopicId
	case !x.ctx.Authorize(acl.Read, acl.ResourceTopic, topic.Name):
		return kerr.TopicAuthorizationFailed
	}
	return nil
}

func (x *exchange) result(key share.Key) *partitionResult {
	if x.results[key] == nil {
		x.results[key] = &partitionResult{PartitionIndex: key.Partition, Records: []byte{}}
	}
	return x.results[key]
}

// fetchErrors are the errors of a partition that the Java share consumer handles. Any other makes its
// poll throw an IllegalStateException.
var fetchErrors = []error{
	kerr.NotLeaderOrFollower, kerr.ReplicaNotAvailable, kerr.KafkaStorageError, kerr.FencedLeaderEpoch, kerr.UnknownLeaderEpoch,
	kerr.OffsetNotAvailable, kerr.UnknownTopicOrPartition, kerr.UnknownTopicId, kerr.InconsistentTopicId,
	kerr.TopicAuthorizationFailed, kerr.CorruptMessage, kerr.UnknownServerError,
}

func (x *exchange) fail(key share.Key, err error) {
	switch {
	case slices.ContainsFunc(fetchErrors, func(handled error) bool { return errors.Is(err, handled) }):
	case kerr.Retriable(err):
		err = kerr.NotLeaderOrFollower
	default:
		err = coordinator.Errorf(kerr.UnknownServerError, "Cannot read the partition: %v", err)
	}
	r := x.result(key)
	r.ErrorCode, r.ErrorMessage = coordinator.ErrorFields(err)
}

// partDone responds when nothing is pending any more.
func (x *exchange) partDone() {
	if x.pending--; x.pending > 0 {
		return
	}
	resp := &protocol.ShareFetchResponse{AcquisitionLockTimeoutMs: int32(membership.Number(x.lane.host, *x.req.GroupId, lockDuration))}
	for _, key := range slices.SortedFunc(maps.Keys(x.results), share.Key.Compare) {
		r := x.results[key]
		if moved := kerr.NotLeaderOrFollower.Code; r.ErrorCode == moved || r.AcknowledgeErrorCode == moved {
			x.redirect(resp, key, r)
		}
		if n := len(resp.Responses); n == 0 || resp.Responses[n-1].TopicId != key.Topic {
			resp.Responses = append(resp.Responses, protocol.ShareFetchResponseShareFetchableTopicResponse{TopicId: key.Topic})
		}
		topic := &resp.Responses[len(resp.Responses)-1]
		topic.Partitions = append(topic.Partitions, *r)
	}
	x.send(resp)
}

// redirect tells the client of a partition's leader (KIP-951).
func (x *exchange) redirect(resp *protocol.ShareFetchResponse, key share.Key, r *partitionResult) {
	leader, endpoint := x.lane.host.CurrentLeader(key.Topic, key.Partition, x.ctx.Listener)
	listed := slices.ContainsFunc(resp.NodeEndpoints, func(e protocol.ShareFetchResponseNodeEndpoint) bool { return e.NodeId == leader.LeaderId })
	if r.CurrentLeader = leader; endpoint != nil && !listed {
		resp.NodeEndpoints = append(resp.NodeEndpoints, *endpoint)
	}
}
