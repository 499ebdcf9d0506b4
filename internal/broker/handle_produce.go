package broker

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/broker/routing"
	"github.com/ottla-io/ottla/internal/broker/topics"
	"github.com/ottla-io/ottla/internal/coordinator/deadletter"
	"github.com/ottla-io/ottla/internal/duration"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata/acl"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/producer"
	"github.com/ottla-io/ottla/internal/traffic"
)

// Produce handles API key 0, versions 3–13. It appends each batch to its partition's log and,
// with acks=all, waits for the ISR. With acks=0 there is no response, and an error closes the
// connection. Before the first batch of a transaction is appended, the transaction coordinator must
// confirm the partition; see appendTransactional.
//
// Versions: v5 adds the log start offset, v7 zstd, v8 errors for single records (KIP-467), v10 the
// current leader (KIP-951), v12 transaction version 2 (KIP-890), and v13 topic ids (KIP-516).
//
// The whole request fails with CORRUPT_MESSAGE for a batch of impossible size or format, and with
// TRANSACTIONAL_ID_AUTHORIZATION_FAILED for transactional records without a transactional id. A
// partition is checked in this order:
//  1. UNKNOWN_TOPIC_OR_PARTITION, or UNKNOWN_TOPIC_ID from v13
//  2. INVALID_RECORD unless there is exactly one v2 batch; UNSUPPORTED_COMPRESSION_TYPE for zstd
//     before v7
//  3. INVALID_REQUIRED_ACKS; INVALID_TOPIC_EXCEPTION for an internal topic
//  4. POLICY_VIOLATION for a mirror topic; NOT_LEADER_OR_FOLLOWER, KAFKA_STORAGE_ERROR
//  5. NOT_ENOUGH_REPLICAS with acks=all
//  6. the batch: MESSAGE_TOO_LARGE, CORRUPT_MESSAGE, INVALID_RECORD, INVALID_TIMESTAMP,
//     UNKNOWN_SERVER_ERROR
//  7. the producer: INVALID_PRODUCER_EPOCH, OUT_OF_ORDER_SEQUENCE_NUMBER, INVALID_TXN_STATE
//  8. while waiting for the ISR: NOT_LEADER_OR_FOLLOWER, NOT_ENOUGH_REPLICAS_AFTER_APPEND,
//     REQUEST_TIMED_OUT; these results carry the base offset
//
// The log start offset in the response is -1 after an error of steps 1 to 4, and after
// MESSAGE_TOO_LARGE and CORRUPT_MESSAGE.
func (b *Broker) Produce(ctx *rpc.Context, req *protocol.ProduceRequest, respond func(*protocol.ProduceResponse)) {
	c := b.newProduceCall()
	c.ctx, c.req, c.respond = ctx, req, respond
	requestErr := cmp.Or(c.validate(), c.checkCodecs())
	c.mergeRepeated()
	if requestErr != nil {
		c.malformed = nil // the error of the whole request takes precedence
	}
	appendOp := b.replicas.NewAppend()
	appendOp.Acks, appendOp.Timeout = req.Acks, duration.Millis(req.TimeoutMs)
	appendOp.Options = replica.AppendOptions{Origin: replica.FromClient, ProduceVersion: ctx.APIVersion}
	for i := range req.TopicData {
		t := &req.TopicData[i]
		name, topicErr := c.topicName(t), requestErr
		if topicErr == nil {
			topicErr = c.authorize(name)
		}
		for j := range t.PartitionData {
			p := &t.PartitionData[j]
			e := replica.AppendEntry{Records: p.Records, Err: topicErr}
			if topicErr == nil {
				e.Partition, e.Err = c.checkedPartition(name, p)
			}
			appendOp.Entries = append(appendOp.Entries, e)
		}
	}
	appendOp.OnAppended = c.onAppended
	if id := req.TransactionalId; id != nil {
		b.appendTransactional(ctx, *id, appendOp, c.done)
	} else {
		b.replicas.Append(appendOp, c.done)
	}
}

// produceCall is the state of one Produce request. It is pooled.
type produceCall struct {
	b       *Broker
	ctx     *rpc.Context
	req     *protocol.ProduceRequest
	respond func(*protocol.ProduceResponse)
	resp    protocol.ProduceResponse
	// The methods finish and releaseRecords, bound once to avoid allocations per request.
	done       func(*replica.Append)
	onAppended func(hasSlowFollower bool)

	seen      map[partitionKey]struct{} // scratch space for hasRepeats
	malformed map[partitionKey]error    // the errors of malformed entries for repeated partitions; see mergeRepeated
}

func (b *Broker) newProduceCall() *produceCall {
	if c, ok := produceCalls.Get().(*produceCall); ok {
		c.b = b
		return c
	}
	c := &produceCall{b: b}
	c.done, c.onAppended = c.finish, c.releaseRecords
	return c
}

// validate returns the error that fails the whole request, or nil.
func (c *produceCall) validate() error {
	for i := range c.req.TopicData {
		for _, p := range c.req.TopicData[i].PartitionData {
			batch, _, err := record.Next(p.Records)
			var bad *record.Error
			switch {
			case errors.As(err, &bad) && bad.Kind == kerr.CorruptMessage && !shorterThanHeader(p.Records):
				// Fail the whole request, because Kafka fails on such a batch before it looks at
				// any partition.
				return &messageError{kerr.CorruptMessage, bad.Reason}
			case err == nil && batch.IsTransactional() &&
				(c.req.TransactionalId == nil || !c.ctx.Authorize(acl.Write, acl.ResourceTransactionalID, *c.req.TransactionalId)):
				return kerr.TransactionalIdAuthorizationFailed
			case err == nil && batch.IsTransactional():
				return nil // Kafka, too, stops at the first transactional batch
			}
		}
	}
	return nil
}

// checkCodecs fails a whole request before v7 if a batch has an unknown codec. Kafka notices that
// while it checks for zstd, before it appends to any partition.
func (c *produceCall) checkCodecs() error {
	if c.ctx.APIVersion >= 7 {
		return nil
	}
	for i := range c.req.TopicData {
		t := &c.req.TopicData[i]
		for _, p := range t.PartitionData {
			batch, _, err := record.Next(p.Records)
			if err == nil && !batch.Compression().Valid() && c.partitionExists(t, p.Index) && c.authorize(c.topicName(t)) == nil {
				return kerr.UnknownServerError
			}
		}
	}
	return nil
}

// shorterThanHeader reports whether a corrupt batch is too short for a v2 header but long enough
// for an older message format. Such a batch fails only its own partition, not the whole request.
func shorterThanHeader(b record.Batch) bool {
	const smallestOfAnyFormat = 26
	return len(b) >= record.HeaderSizeUpToMagic && b.Magic() == record.MagicV2 && b.Length() >= smallestOfAnyFormat
}

// messageError is an error code with a message for the client.
type messageError struct {
	cause   *kerr.Error
	message string
}

func (e *messageError) Error() string { return e.cause.Name + ": " + e.message }
func (e *messageError) Unwrap() error { return e.cause }

// topicName returns the name of a topic of the request. From v13 it looks the topic id up, and
// returns "" if the id is unknown.
func (c *produceCall) topicName(t *protocol.ProduceRequestTopicProduceData) string {
	if c.ctx.APIVersion < 13 {
		return t.Name
	}
	if topic := c.b.Image().Topics.ByID(t.TopicId); topic != nil {
		return topic.Name
	}
	return ""
}

// authorize checks that the client may write to a topic. It fails with UNKNOWN_TOPIC_ID or
// TOPIC_AUTHORIZATION_FAILED.
func (c *produceCall) authorize(topic string) error {
	switch {
	case topic == "" && c.ctx.APIVersion >= 13:
		return kerr.UnknownTopicId
	case topic == deadletter.Topic: // only brokers write it, and they may have no right to any topic
		if !c.ctx.MayCluster(acl.ClusterAction) {
			return kerr.TopicAuthorizationFailed
		}
	case !c.ctx.Authorize(acl.Write, acl.ResourceTopic, topic):
		return kerr.TopicAuthorizationFailed
	}
	return nil
}

// checkedPartition returns the partition to append to, or the error of a check that does not need
// the partition's log.
func (c *produceCall) checkedPartition(topic string, p *protocol.ProduceRequestPartitionProduceData) (*replica.Partition, error) {
	partition, err := c.b.replicas.Partition(replica.TopicPartition{Topic: topic, Partition: p.Index})
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return nil, err
	}
	_, recordsErr := record.FromProduce(p.Records, c.ctx.APIVersion)
	switch {
	case recordsErr != nil:
		return nil, kerr.FromCode(kerr.Code(recordsErr)) // drops the message, as in Kafka
	case c.req.Acks < replica.AcksAll || c.req.Acks > replica.AcksLeader:
		return nil, kerr.InvalidRequiredAcks
	case topics.IsInternal(topic) && c.ctx.ClientID != topics.AdminClientID:
		return nil, kerr.InvalidTopicException
	case err == nil:
		err = partition.CheckWritable() // before a transaction enlists the partition
	}
	return partition, err
}

// releaseRecords frees the request's memory before it waits for an fsync or for followers.
func (c *produceCall) releaseRecords(hasSlowFollower bool) {
	if c.ctx.Flow == nil {
		return
	}
	for _, t := range c.req.TopicData {
		for i := range t.PartitionData {
			t.PartitionData[i].Records = nil
		}
	}
	c.ctx.Flow.Appended(hasSlowFollower)
}

// finish responds with the results of the append, whose entries are in the order of the request.
func (c *produceCall) finish(a *replica.Append) {
	entries := a.Entries
	failed := false
	if slices.ContainsFunc(entries, func(e replica.AppendEntry) bool { return errors.Is(e.Err, producer.ErrMemoryLimit) }) {
		c.b.producerBudget.Refuse(c.ctx) // counts and logs the refusal
	}
	c.countWrites(entries)
	c.resp.ThrottleTimeMs = 0 // resp is reused, and may still have the previous request's throttle time
	c.resp.Responses = resize(c.resp.Responses, len(c.req.TopicData))
	for i := range c.req.TopicData {
		t, r := &c.req.TopicData[i], &c.resp.Responses[i]
		r.Name, r.TopicId = t.Name, t.TopicId
		r.PartitionResponses = resize(r.PartitionResponses, len(t.PartitionData))
		for j := range t.PartitionData {
			c.fillPartition(&r.PartitionResponses[j], t, t.PartitionData[j].Index, &entries[0])
			failed = failed || entries[0].Err != nil
			entries = entries[1:]
		}
	}
	oversized := max(len(a.Entries), len(c.req.TopicData)) > replica.MaxPooledPartitions
	switch {
	case c.req.Acks != replica.AcksNone:
		c.respond(&c.resp)
	case failed:
		c.closeConnection()
		if metrics, ok := c.ctx.Flow.(errorCounter); ok {
			metrics.CountErrors(&c.resp)
		}
		c.respond(nil)
	default:
		c.respond(nil)
	}
	a.Release()
	c.ctx, c.req, c.respond = nil, nil, nil
	c.resp.NodeEndpoints = c.resp.NodeEndpoints[:0]
	if !oversized {
		c.b = nil
		produceCalls.Put(c)
	}
}

// countWrites tells the connection which topics the client has appended to.
func (c *produceCall) countWrites(entries []replica.AppendEntry) {
	for i := range entries {
		if e := &entries[i]; e.Size > 0 && c.ctx.Flow != nil {
			c.ctx.Flow.Count(traffic.Event{Kind: traffic.Wrote, Topic: e.Partition.ID, Bytes: int64(e.Size)})
		}
	}
}

var errProducerStateFull = &messageError{kerr.NotEnoughReplicas,
	"the broker's producer state is at its memory limit, ottla.producer.state.max.bytes; " +
		"retry later, and reuse producers instead of creating new ones"}

var errDiskFull = &messageError{kerr.NotEnoughReplicas,
	"the leader's log directory is out of disk space; retry later, or delete topics, lower retention or add space"}

func (c *produceCall) fillPartition(
	r *protocol.ProduceResponsePartitionProduceResponse, t *protocol.ProduceRequestTopicProduceData, index int32,
	e *replica.AppendEntry,
) {
	if err := c.malformed[partitionKey{t.TopicId, t.Name, index}]; err != nil && !errors.Is(e.Err, kerr.TopicAuthorizationFailed) {
		e.Err, e.Info.BaseOffset, e.Info.AppendTime, e.LogStart = err, -1, -1, -1
	}
	r.SetDefaults()
	r.Index, r.ErrorCode = index, kerr.Code(e.Err)
	r.BaseOffset, r.LogAppendTimeMs, r.LogStartOffset = e.Info.BaseOffset, e.Info.AppendTime, e.LogStart
	if e.Err == nil {
		return
	}
	if errors.Is(e.Err, producer.ErrMemoryLimit) {
		e.Err = errProducerStateFull
	} else if errors.Is(e.Err, replica.ErrDiskFull) {
		e.Err = errDiskFull
	} else if readOnly, ok := errors.AsType[*replica.ReadOnlyError](e.Err); ok {
		e.Err = &messageError{kerr.PolicyViolation, readOnly.Error()}
	}
	c.b.mistakes.produce.Note(c.ctx, e.Err, "partition", fmt.Sprintf("%s-%d", c.topicName(t), index))
	if withMessage, ok := errors.AsType[*messageError](e.Err); ok {
		r.ErrorMessage = &withMessage.message
	}
	if rejection, ok := errors.AsType[*storage.RecordValidationError](e.Err); ok {
		r.ErrorMessage = &rejection.Message
		for i := range rejection.Records {
			r.RecordErrors = append(r.RecordErrors, protocol.ProduceResponseBatchIndexAndErrorMessage{
				BatchIndex: rejection.Records[i].Index, BatchIndexErrorMessage: &rejection.Records[i].Message,
			})
		}
	}
	if r.ErrorCode == kerr.NotLeaderOrFollower.Code && c.ctx.APIVersion >= 10 {
		l := routing.CurrentLeader(c.b.Image(), c.b.replicas, c.topicName(t), index, c.ctx.Listener)
		r.CurrentLeader = protocol.ProduceResponseLeaderIdAndEpoch{LeaderId: l.ID, LeaderEpoch: l.Epoch}
		if l.Reachable {
			c.addEndpoint(l.Node)
		}
	}
}

// addEndpoint adds a node to the response, unless it is already there.
func (c *produceCall) addEndpoint(n routing.Node) {
	for i := range c.resp.NodeEndpoints {
		if c.resp.NodeEndpoints[i].NodeId == n.ID {
			return
		}
	}
	c.resp.NodeEndpoints = append(c.resp.NodeEndpoints,
		protocol.ProduceResponseNodeEndpoint{NodeId: n.ID, Host: n.Host, Port: n.Port, Rack: n.Rack})
}

// closeConnection closes the connection of an acks=0 producer, which has no other way to notice an
// error. The logged reason names only the first failed partition, to bound its length.
func (c *produceCall) closeConnection() {
	var firstFailure string
	failures := 0
	for _, t := range c.resp.Responses {
		for _, p := range t.PartitionResponses {
			if p.ErrorCode == 0 {
				continue
			}
			failures++
			if failures == 1 {
				tp := replica.TopicPartition{Topic: t.Name, Partition: p.Index}
				firstFailure = fmt.Sprintf("%.300s (%s)", tp, kerr.Name(p.ErrorCode))
			}
		}
	}
	if failures > 1 {
		firstFailure += fmt.Sprintf(" and %d more", failures-1)
	}
	c.ctx.CloseConn(fmt.Sprintf("acks=0 write of client %.100s, request %d, failed for %s",
		c.ctx.ClientID, c.ctx.CorrelationID, firstFailure))
}

// errorCounter is the server's side of a request. It counts the errors of a response that is never sent.
type errorCounter interface{ CountErrors(protocol.Response) }

// resize returns s with length n. Existing elements keep their contents, so their buffers are
// reused.
func resize[T any](s []T, n int) []T {
	if n <= cap(s) {
		return s[:n]
	}
	return append(s[:cap(s)], make([]T, n-cap(s))...)
}
