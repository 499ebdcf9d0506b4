package sim

import (
	"fmt"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/uuid"
)

// topicState is the client's record of a topic with one partition.
type topicState struct {
	name    string
	flushed bool // every write is fsynced, so acknowledged records survive a power cut
	ID      uuid.UUID

	next  int           // sequence number of the next record
	Acked map[int64]int // offset → sequence number, for acknowledged records
	end   int64         // one past the last acknowledged offset
	// The idempotent producer's id, or -1, and its next sequence.
	producer int64
	sequence int32
}

// Workload is the client of a World. It remembers every acknowledgement for Check.
type Workload struct {
	W              *World
	Topics         []*topicState
	retention      map[string]string // acknowledged retention.ms, by topic
	Committed      int64             // acknowledged group offset of the first topic; 0 if there is none
	unackedCommits []int64           // commits without a response, which may have succeeded
}

// NewWorkload creates a client without topics.
func NewWorkload(w *World) *Workload { return &Workload{W: w, retention: map[string]string{}} }

// CreateTopic creates a topic and waits for the response.
func (l *Workload) CreateTopic(flushed bool) {
	t := &topicState{name: fmt.Sprintf("t%d", len(l.Topics)), Acked: map[int64]int{}, producer: -1}
	t.flushed = flushed || l.W.opts.Fsyncs != (Fsyncs{})
	req := protocol.NewCreateTopicsRequest()
	topic := protocol.NewCreateTopicsRequestCreatableTopic()
	topic.Name, topic.NumPartitions, topic.ReplicationFactor = t.name, 1, 1
	if flushed {
		one := "1"
		flush := protocol.CreateTopicsRequestCreatableTopicConfig{Name: "flush.messages", Value: &one}
		topic.Configs = append(topic.Configs, flush)
	}
	req.Topics = append(req.Topics, topic)
	resp, err := l.W.Request(req, 7)
	if err != nil {
		return // the outcome is unknown
	}
	if r := resp.(*protocol.CreateTopicsResponse).Topics[0]; r.ErrorCode == kerr.None {
		t.ID = r.TopicId
		l.Topics = append(l.Topics, t)
	}
}

// SetRetention changes a topic's retention.ms.
func (l *Workload) SetRetention(t *topicState) {
	value := fmt.Sprint(3_600_000 + l.W.Workload.IntN(1000))
	req := protocol.NewIncrementalAlterConfigsRequest()
	req.Resources = []protocol.IncrementalAlterConfigsRequestAlterConfigsResource{{
		ResourceType: 2, ResourceName: t.name,
		Configs: []protocol.IncrementalAlterConfigsRequestAlterableConfig{{Name: "retention.ms", Value: &value}},
	}}
	delete(l.retention, t.name) // either value is valid until the change is acknowledged
	resp, err := l.W.Request(req, 1)
	if err == nil && resp.(*protocol.IncrementalAlterConfigsResponse).Responses[0].ErrorCode == kerr.None {
		l.retention[t.name] = value
	}
}

// initProducer gets a new producer id, and reports whether it succeeded.
func (l *Workload) initProducer(t *topicState) bool {
	resp, err := l.W.Request(InitProducerID(), 5)
	if err != nil {
		return false
	}
	r := resp.(*protocol.InitProducerIdResponse)
	t.producer, t.sequence = r.ProducerId, 0
	return r.ErrorCode == kerr.None
}

// InitProducerID builds the request of an idempotent producer without transactions.
func InitProducerID() *protocol.InitProducerIdRequest {
	req := protocol.NewInitProducerIdRequest()
	req.TransactionalId = nil
	return req
}

// value is the text of record n of a topic.
func value(topic string, n int) string { return fmt.Sprintf("%s/%d", topic, n) }

// Produce pipelines a few idempotent batches and records which were acknowledged. After an error
// the outcome of a batch is unknown, so the next call uses a new producer id.
func (l *Workload) Produce(t *topicState) {
	if t.producer < 0 && !l.initProducer(t) {
		t.producer = -1
		return
	}
	type sent struct {
		*Response
		first, count int
	}
	var batches []sent
	for range 1 + l.W.Workload.IntN(4) {
		count := 1 + l.W.Workload.IntN(5)
		batches = append(batches, sent{l.W.Send(l.batch(t, count), 9), t.next, count})
		t.next += count
	}
	l.W.RunUntil(time.Minute, func() bool { return batches[len(batches)-1].Done })
	for _, s := range batches {
		if !s.Done || s.Err != nil {
			t.producer = -1
			continue
		}
		p := s.Resp.(*protocol.ProduceResponse).Responses[0].PartitionResponses[0]
		if p.ErrorCode != kerr.None {
			t.producer = -1
			continue
		}
		for i := range s.count {
			t.Acked[p.BaseOffset+int64(i)] = s.first + i
		}
		t.end = max(t.end, p.BaseOffset+int64(s.count))
	}
}

func (l *Workload) batch(t *topicState, count int) *protocol.ProduceRequest {
	b := record.NewBuilder(0, record.None)
	b.SetProducer(t.producer, 0, t.sequence)
	for i := range count {
		b.Append(l.W.Client.Now().UnixMilli(), nil, []byte(value(t.name, t.next+i)))
	}
	t.sequence += int32(count)
	bytes, err := b.Build()
	if err != nil {
		panic(err)
	}
	req := protocol.NewProduceRequest()
	req.Acks, req.TimeoutMs = -1, 10_000
	req.TopicData = []protocol.ProduceRequestTopicProduceData{
		{Name: t.name, PartitionData: []protocol.ProduceRequestPartitionProduceData{{Records: bytes}}},
	}
	return req
}

// Commit commits the end offset of the first topic for a group without members.
func (l *Workload) Commit() {
	if len(l.Topics) == 0 {
		return
	}
	find := protocol.NewFindCoordinatorRequest() // also creates __consumer_offsets
	find.CoordinatorKeys = []string{"readers"}
	if _, err := l.W.Request(find, 4); err != nil {
		return
	}
	t := l.Topics[0]
	req := protocol.NewOffsetCommitRequest()
	req.GroupId, req.GenerationIdOrMemberEpoch = "readers", -1
	p := protocol.NewOffsetCommitRequestPartition()
	p.CommittedOffset = t.end
	req.Topics = []protocol.OffsetCommitRequestTopic{{Name: t.name, Partitions: []protocol.OffsetCommitRequestPartition{p}}}
	resp, err := l.W.Request(req, 8)
	if err != nil {
		l.unackedCommits = append(l.unackedCommits, t.end)
	} else if resp.(*protocol.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode == kerr.None {
		l.Committed = t.end // may decrease, if a power cut lost records but kept the group's offset
	}
}

// Step performs one random operation.
func (l *Workload) Step() {
	r := l.W.Workload
	switch n := r.IntN(20); {
	case len(l.Topics) == 0 || n == 0 && len(l.Topics) < 5:
		l.CreateTopic(r.Chance(0.5))
	case n <= 2:
		l.SetRetention(l.Topics[r.IntN(len(l.Topics))])
	case n <= 5:
		l.Commit()
	default:
		l.Produce(l.Topics[r.IntN(len(l.Topics))])
	}
}
