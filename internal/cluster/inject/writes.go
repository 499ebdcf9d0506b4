package inject

import (
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/protocol"
)

// interceptWrite applies the rules to a Produce, OffsetCommit or EndTxn before the broker sees it.
func (c *conn) interceptWrite(req request, frame *env.Buffer, deliver func(*env.Buffer)) {
	produce, isProduce := req.body.(*protocol.ProduceRequest)
	hasResponse := !isProduce || produce.Acks != 0
	rules := c.rules.take(req.body.APIKey(), c.topics(req.body), hasResponse)
	c.socket.Flush()
	if !c.delay(rules, 0) {
		frame.Release()
		return
	}
	if rules.fails() {
		rest, err := c.fail(req, rules).encode()
		frame.Release()
		if err != nil {
			c.Close()
			return
		}
		frame = rest
	}
	if rules.losesResponse() {
		c.isDoomed = true
		c.onResponse(req, func(o env.Outgoing) (env.Outgoing, bool) { return o, false })
	}
	deliver(frame)
	if rules.fails() && !hasResponse {
		c.Close() // this is how a broker reports the error of an acks=0 Produce
	}
}

func (c *conn) topics(body protocol.Request) (names []string) {
	switch body := body.(type) {
	case *protocol.ProduceRequest:
		for _, t := range body.TopicData {
			names = append(names, c.name(t.Name, t.TopicId))
		}
	case *protocol.OffsetCommitRequest:
		for _, t := range body.Topics {
			names = append(names, c.name(t.Name, t.TopicId))
		}
	default:
		names = []string{""}
	}
	return names
}

// fail arranges for the errors in the response, and returns what is left for the broker to handle.
func (c *conn) fail(req request, rules matches) request {
	switch body := req.body.(type) {
	case *protocol.ProduceRequest:
		c.failProduce(req, body, rules)
	case *protocol.OffsetCommitRequest:
		c.failOffsetCommit(req, body, rules)
	default:
		return c.failEndTxn(req, rules)
	}
	return req
}

func (c *conn) failProduce(req request, body *protocol.ProduceRequest, rules matches) {
	var kept []protocol.ProduceRequestTopicProduceData
	var failed []protocol.ProduceResponseTopicProduceResponse
	for _, t := range body.TopicData {
		code := rules.errorCode(c.name(t.Name, t.TopicId))
		if code == 0 {
			kept = append(kept, t)
			continue
		}
		topic := protocol.ProduceResponseTopicProduceResponse{Name: t.Name, TopicId: t.TopicId}
		for _, p := range t.PartitionData {
			partition := protocol.NewProduceResponsePartitionProduceResponse()
			partition.Index = p.Index
			partition.ErrorCode = code
			partition.BaseOffset = -1
			topic.PartitionResponses = append(topic.PartitionResponses, partition)
		}
		failed = append(failed, topic)
	}
	body.TopicData = kept
	c.onResponse(req, func(o env.Outgoing) (env.Outgoing, bool) {
		resp := protocol.NewProduceResponse()
		if !req.decodeResponse(o, resp) {
			return o, false
		}
		resp.Responses = append(resp.Responses, failed...)
		return req.encodeResponse(resp)
	})
}

func (c *conn) failOffsetCommit(req request, body *protocol.OffsetCommitRequest, rules matches) {
	var kept []protocol.OffsetCommitRequestTopic
	var failed []protocol.OffsetCommitResponseTopic
	for _, t := range body.Topics {
		code := rules.errorCode(c.name(t.Name, t.TopicId))
		if code == 0 {
			kept = append(kept, t)
			continue
		}
		topic := protocol.OffsetCommitResponseTopic{Name: t.Name, TopicId: t.TopicId}
		for _, p := range t.Partitions {
			partition := protocol.OffsetCommitResponsePartition{PartitionIndex: p.PartitionIndex, ErrorCode: code}
			topic.Partitions = append(topic.Partitions, partition)
		}
		failed = append(failed, topic)
	}
	body.Topics = kept
	c.onResponse(req, func(o env.Outgoing) (env.Outgoing, bool) {
		resp := protocol.NewOffsetCommitResponse()
		if !req.decodeResponse(o, resp) {
			return o, false
		}
		resp.Topics = append(resp.Topics, failed...)
		return req.encodeResponse(resp)
	})
}

// failEndTxn returns an ApiVersions request, which has no effect and holds the response's place.
func (c *conn) failEndTxn(req request, rules matches) request {
	c.onResponse(req, func(env.Outgoing) (env.Outgoing, bool) {
		resp := protocol.NewEndTxnResponse()
		resp.ErrorCode = rules.errorCode("")
		return req.encodeResponse(resp)
	})
	header := protocol.RequestHeader{
		RequestApiKey: protocol.KeyApiVersions, CorrelationId: req.header.CorrelationId, ClientId: req.header.ClientId,
	}
	return request{header, protocol.NewApiVersionsRequest()}
}
