package inject

import (
	"maps"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
)

// minFetchDelay is the least time that a Fetch with a fault takes. A consumer that retries without
// a backoff would otherwise never block, and the clock of a bubble would stand still.
const minFetchDelay = 10 * time.Millisecond

// fetchSession holds the partitions that a consumer fetches. An incremental Fetch and its response
// name only those that have changed.
type fetchSession map[fetchPartition]bool

type fetchPartition struct {
	topic   string
	topicID uuid.UUID
	index   int32
}

// after returns the session that results from a request. It leaves s unchanged.
func (s fetchSession) after(req *protocol.FetchRequest) fetchSession {
	next := fetchSession{}
	if req.SessionEpoch > 0 {
		maps.Copy(next, s)
	}
	for _, t := range req.Topics {
		for _, p := range t.Partitions {
			next[fetchPartition{t.Topic, t.TopicId, p.Partition}] = true
		}
	}
	for _, t := range req.ForgottenTopicsData {
		for _, index := range t.Partitions {
			delete(next, fetchPartition{t.Topic, t.TopicId, index})
		}
	}
	return next
}

// watchFetch applies the rules to a Fetch when the broker responds. A rule thus also covers the
// fetches that were already waiting for records when it was added.
func (c *conn) watchFetch(req request, body *protocol.FetchRequest) {
	session := c.session.after(body)
	c.session = session
	c.onResponse(req, func(o env.Outgoing) (env.Outgoing, bool) {
		if !c.rules.anyActiveFor(protocol.KeyFetch) {
			return o, true
		}
		return c.editFetch(req, maps.Clone(session), o)
	})
}

func (c *conn) editFetch(req request, fetched fetchSession, o env.Outgoing) (env.Outgoing, bool) {
	resp := protocol.NewFetchResponse()
	if !req.decodeResponse(o, resp) {
		return o, false
	}
	if resp.ErrorCode != kerr.None {
		return o, true
	}
	for _, t := range resp.Responses { // the session may have begun on another connection
		for _, p := range t.Partitions {
			fetched[fetchPartition{t.Topic, t.TopicId, p.PartitionIndex}] = true
		}
	}
	var topics []string
	for p := range fetched {
		topics = append(topics, c.name(p.topic, p.topicID))
	}
	rules := c.rules.take(protocol.KeyFetch, topics, true)
	if !c.delay(rules, minFetchDelay) || rules.losesResponse() {
		return o, false
	}
	if !rules.fails() {
		return o, true
	}
	for p := range fetched {
		switch code := rules.errorCode(c.name(p.topic, p.topicID)); code {
		case kerr.None:
		case kerr.FetchSessionIdNotFound.Code, kerr.InvalidFetchSessionEpoch.Code, kerr.FetchSessionTopicIdError.Code:
			return req.encodeResponse(&protocol.FetchResponse{ErrorCode: code})
		default:
			failPartition(resp, p, code)
		}
	}
	return req.encodeResponse(resp)
}

// failPartition replaces a partition's data with an error, or adds the partition with that error.
func failPartition(resp *protocol.FetchResponse, p fetchPartition, code int16) {
	failed := protocol.NewFetchResponsePartitionData()
	failed.PartitionIndex = p.index
	failed.ErrorCode = code
	failed.HighWatermark = -1
	failed.Records = []byte{}

	var topic *protocol.FetchResponseFetchableTopicResponse
	for i, t := range resp.Responses { // a session can list a topic several times
		if t.Topic == p.topic && t.TopicId == p.topicID {
			topic = &resp.Responses[i]
			at := slices.IndexFunc(t.Partitions, func(d protocol.FetchResponsePartitionData) bool { return d.PartitionIndex == p.index })
			if at >= 0 {
				topic.Partitions[at] = failed
				return
			}
		}
	}
	if topic == nil {
		resp.Responses = append(resp.Responses, protocol.FetchResponseFetchableTopicResponse{Topic: p.topic, TopicId: p.topicID})
		topic = &resp.Responses[len(resp.Responses)-1]
	}
	topic.Partitions = append(topic.Partitions, failed)
}
