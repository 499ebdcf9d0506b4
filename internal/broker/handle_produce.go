package broker

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/acl"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/rpc"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/producer"
)

// Produce is key 0, versions 3–13. v5: log start offset. v7: zstd. v8: errors of single records (KIP-467). v10: who leads instead
// (KIP-951). v12: transactions of version 2 (KIP-890). v13: topic ids (KIP-516). Path: partitions → append to their logs → with
// acks=-1 wait for the followers → answer; with acks=0 nobody is answered, and an error ends the connection.
//
// Errors of the request: 2 a batch whose size or format cannot be, with a text; 53 transactional records without a transactional id.
// Of a partition, in this order: 3 or (v13) 100 unknown topic; 87 not exactly one batch of format 2, or no bytes at all, 76 zstd
// before v7; 21 acks; 17 an internal topic; 6 another leads, 56 its directory failed,
// 19 too few in sync for acks=-1; then those of the batch: 10, 2, 87, 32, -1; then those of its producer: 47, 45, 48; then while it
// waits: 6, 20, 7, which come with the offset. The log start offset is -1 up to 56, and with 10 and 2.
// The first batch of a transaction is verified before the append: transaction_verification.go.
func (b *Broker) Produce(ctx *rpc.Context, req *protocol.ProduceRequest, respond func(*protocol.ProduceResponse)) {
	c := b.newProduceCall()
	c.ctx, c.req, c.respond = ctx, req, respond
	refusal := cmp.Or(c.refusal(), c.unknownCodec())
	if c.mergeRepeated(); refusal != nil {
		c.malformed = nil
	}
	a := b.data.NewAppend()
	a.Acks, a.Timeout = req.Acks, time.Duration(req.TimeoutMs)*time.Millisecond
	a.Options = replica.AppendOptions{Origin: replica.FromClient, ProduceVersion: ctx.APIVersion}
	for i := range req.TopicData {
		t := &req.TopicData[i]
		name, topicErr := c.topic(t), refusal
		if topicErr == nil {
			topicErr = c.authorize(name)
		}
		for j := range t.PartitionData {
			p := &t.PartitionData[j]
			e := replica.AppendEntry{Records: p.Records, Err: topicErr}
			if topicErr == nil {
				e.Partition, e.Err = c.partition(name, p)
			}
			a.Entries = append(a.Entries, e)
		}
	}
	if req.TransactionalId != nil {
		b.appendTransactional(ctx, *req.TransactionalId, a, c.done)
		return
	}
	b.data.Append(a, c.done)
}

// produceCall is one Produce under way. They are reused.
type produceCall struct {
	b       *Broker
	ctx     *rpc.Context
	req     *protocol.ProduceRequest
	respond func(*protocol.ProduceResponse)
	done    func(*replica.Append) // = answer, made once
	resp    protocol.ProduceResponse

	seen      map[partKey]struct{} // scratch space of repeats
	malformed map[partKey]error    // see mergeRepeated
}

func (b *Broker) newProduceCall() *produceCall {
	if c, ok := b.produceCalls.Get().(*produceCall); ok {
		return c
	}
	c := &produceCall{b: b}
	c.done = c.answer
	return c
}

// adminClient is the client id that may write to internal topics.
const adminClient = "__admin_client"

// refusal is the error of the whole request; nil if it may go on.
func (c *produceCall) refusal() error {
	for i := range c.req.TopicData {
		for _, p := range c.req.TopicData[i].PartitionData {
			batch, _, err := record.Next(p.Records)
			var bad *record.Error
			switch {
			case errors.As(err, &bad) && bad.Kind == kerr.CorruptMessage && !belowHeader(p.Records): // Kafka stumbles before it looks at partitions
				return &explained{kerr.CorruptMessage, bad.Reason}
			case err == nil && batch.IsTransactional() && (c.req.TransactionalId == nil || !c.ctx.Authorize(acl.Write, acl.ResourceTransactionalID, *c.req.TransactionalId)):
				return kerr.TransactionalIdAuthorizationFailed
			case err == nil && batch.IsTransactional():
				return nil // Kafka looks no further
			}
		}
	}
	return nil
}

// unknownCodec fails a whole request before v7 in which a batch has an unknown codec. Kafka finds
// that while it checks for zstd, before it appends to any partition.
func (c *produceCall) unknownCodec() error {
	if c.ctx.APIVersion >= 7 {
		return nil
	}
	for i := range c.req.TopicData {
		t := &c.req.TopicData[i]
		for _, p := range t.PartitionData {
			if batch, _, err := record.Next(p.Records); err == nil && !batch.Compression().Valid() && c.exists(t, p.Index) && c.authorize(c.topic(t)) == nil {
				return kerr.UnknownServerError
			}
		}
	}
	return nil
}

// belowHeader reports whether the only thing wrong with the size of a batch is that it is smaller than its header.
func belowHeader(b record.Batch) bool {
	const smallestOfAnyFormat = 26
	return len(b) >= record.HeaderSizeUpToMagic && b.Magic() == record.MagicV2 && b.Length() >= smallestOfAnyFormat
}

// explained is an error whose answer has a text.
type explained struct {
	cause *kerr.Error
	text  string
}

func (e *explained) Error() string { return e.cause.Name + ": " + e.text }
func (e *explained) Unwrap() error { return e.cause }

// topic is the name of a topic, "" if it is not known by its id.
func (c *produceCall) topic(t *protocol.ProduceRequestTopicProduceData) string {
	if c.ctx.APIVersion < 13 {
		return t.Name
	}
	if topic := c.b.Image().Topics.ByID(t.TopicId); topic != nil {
		return topic.Name
	}
	return ""
}

// authorize fails with UNKNOWN_TOPIC_ID, or unless the client may write to the topic.
func (c *produceCall) authorize(topic string) error {
	switch {
	case topic == "" && c.ctx.APIVersion >= 13:
		return kerr.UnknownTopicId
	case !c.ctx.Authorize(acl.Write, acl.ResourceTopic, topic):
		return kerr.TopicAuthorizationFailed
	}
	return nil
}

// partition finds where records go, if they may.
func (c *produceCall) partition(topic string, p *protocol.ProduceRequestPartitionProduceData) (*replica.Partition, error) {
	partition, err := c.b.data.Partition(replica.TopicPartition{Topic: topic, Partition: p.Index})
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return nil, err
	}
	_, badSet := record.FromProduce(p.Records, c.ctx.APIVersion)
	switch {
	case badSet != nil:
		return nil, kerr.FromCode(kerr.Code(badSet)) // without a text
	case c.req.Acks < replica.AcksAll || c.req.Acks > replica.AcksLeader:
		return nil, kerr.InvalidRequiredAcks
	case internalTopic(topic) && c.ctx.ClientID != adminClient:
		return nil, kerr.InvalidTopicException
	}
	return partition, err
}

// answer makes the response of what became of the entries, which are in the order of the request.
func (c *produceCall) answer(a *replica.Append) {
	entries := a.Entries
	failed := false
	if slices.ContainsFunc(entries, func(e replica.AppendEntry) bool { return errors.Is(e.Err, producer.ErrNoRoom) }) {
		c.b.producerBudget.Refuse(c.ctx)
	}
	c.resp.ThrottleTimeMs = 0 // the server may have set it for the last client of this call
	c.resp.Responses = resize(c.resp.Responses, len(c.req.TopicData))
	for i := range c.req.TopicData {
		t, r := &c.req.TopicData[i], &c.resp.Responses[i]
		r.Name, r.TopicId = t.Name, t.TopicId
		r.PartitionResponses = resize(r.PartitionResponses, len(t.PartitionData))
		for j := range t.PartitionData {
			c.partitionAnswer(&r.PartitionResponses[j], t, t.PartitionData[j].Index, &entries[0])
			failed = failed || entries[0].Err != nil
			entries = entries[1:]
		}
	}
	wide := max(len(a.Entries), len(c.req.TopicData)) > replica.MaxPooledPartitions
	switch {
	case c.req.Acks != replica.AcksNone:
		c.respond(&c.resp)
	case failed:
		c.hangUp()
		c.respond(nil)
	default:
		c.respond(nil)
	}
	a.Release()
	c.ctx, c.req, c.respond = nil, nil, nil
	c.resp.NodeEndpoints = c.resp.NodeEndpoints[:0]
	if !wide {
		c.b.produceCalls.Put(c)
	}
}

var errNoRoomForProducer = &explained{kerr.NotEnoughReplicas,
	"the broker's producer state is at its memory limit, ottla.producer.state.max.bytes; retry later, and reuse producers instead of creating new ones"}

func (c *produceCall) partitionAnswer(r *protocol.ProduceResponsePartitionProduceResponse, t *protocol.ProduceRequestTopicProduceData, index int32, e *replica.AppendEntry) {
	if err := c.malformed[partKey{t.TopicId, t.Name, index}]; err != nil && !errors.Is(e.Err, kerr.TopicAuthorizationFailed) {
		e.Err, e.Info.BaseOffset, e.Info.AppendTime, e.LogStart = err, -1, -1, -1
	}
	r.SetDefaults()
	r.Index, r.ErrorCode = index, kerr.Code(e.Err)
	r.BaseOffset, r.LogAppendTimeMs, r.LogStartOffset = e.Info.BaseOffset, e.Info.AppendTime, e.LogStart
	if e.Err == nil {
		return
	}
	if errors.Is(e.Err, producer.ErrNoRoom) {
		e.Err = errNoRoomForProducer
	}
	var said *explained
	if errors.As(e.Err, &said) {
		r.ErrorMessage = &said.text
	}
	var refused *storage.RefusedError
	if errors.As(e.Err, &refused) {
		r.ErrorMessage = &refused.Message
		for i := range refused.Records {
			r.RecordErrors = append(r.RecordErrors, protocol.ProduceResponseBatchIndexAndErrorMessage{
				BatchIndex: refused.Records[i].Index, BatchIndexErrorMessage: &refused.Records[i].Message,
			})
		}
	}
	if r.ErrorCode == kerr.NotLeaderOrFollower.Code && c.ctx.APIVersion >= 10 {
		l := c.b.leaderOf(c.topic(t), index, c.ctx.Listener)
		r.CurrentLeader = protocol.ProduceResponseLeaderIdAndEpoch{LeaderId: l.id, LeaderEpoch: l.epoch}
		if l.reachable {
			c.endpoint(l.node)
		}
	}
}

// endpoint adds a node to the response once.
func (c *produceCall) endpoint(n node) {
	for i := range c.resp.NodeEndpoints {
		if c.resp.NodeEndpoints[i].NodeId == n.id {
			return
		}
	}
	c.resp.NodeEndpoints = append(c.resp.NodeEndpoints, protocol.ProduceResponseNodeEndpoint{NodeId: n.id, Host: n.host, Port: n.port, Rack: n.rack})
}

// hangUp ends the connection of a producer that asked for no answer, so that it notices the errors. Why becomes a line in the log,
// however many there were.
func (c *produceCall) hangUp() {
	var first string
	n := 0
	for _, t := range c.resp.Responses {
		for _, p := range t.PartitionResponses {
			if p.ErrorCode == 0 {
				continue
			}
			if n++; n == 1 {
				first = fmt.Sprintf("%.300s -> %s", replica.TopicPartition{Topic: t.Name, Partition: p.Index}, kerr.Name(p.ErrorCode))
			}
		}
	}
	if n > 1 {
		first += fmt.Sprintf(" and %d more", n-1)
	}
	c.ctx.CloseConn(fmt.Sprintf("error during produce request with correlation id %d from client id %.100s with ack=0: %s",
		c.ctx.CorrelationID, c.ctx.ClientID, first))
}

// leadership is who leads a partition and how clients of a listener reach it.
type leadership struct {
	id, epoch int32
	node      node
	reachable bool
}

// leaderOf is who leads a partition as this broker knows it (KIP-951).
func (b *Broker) leaderOf(topic string, index int32, listener string) leadership {
	l := leadership{id: image.NoLeader, epoch: -1}
	img := b.Image()
	if p, err := b.data.Partition(replica.TopicPartition{Topic: topic, Partition: index}); err == nil {
		l.id, l.epoch = p.Leadership()
	} else if p := img.Topics.Partition(topic, index); p != nil {
		l.id, l.epoch = p.Leader, p.LeaderEpoch
	}
	l.node, l.reachable = reachable(img.Cluster.Broker(l.id), listener)
	l.reachable = l.reachable && !l.node.fenced
	return l
}

// resize gives a slice n elements and keeps what they hold already, for use again.
func resize[T any](s []T, n int) []T {
	if n <= cap(s) {
		return s[:n]
	}
	return append(s[:cap(s)], make([]T, n-cap(s))...)
}
