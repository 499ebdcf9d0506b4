package sim_test

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
	"github.com/ottla-io/ottla/internal/record"
	. "github.com/ottla-io/ottla/internal/sim"
)

// clientLibrary is how a producer library behaves with its defaults when its broker is slow.
type clientLibrary struct {
	sendBuffer     int64         // of its socket
	inFlight       int           // requests, without idempotence
	timeout        time.Duration // in its requests
	patience       time.Duration // it disconnects if a request has no response for this long
	obeysThrottles bool
}

// autotunedSendBytes is the most that ss shows in a full send buffer of 4 MiB. The rest is overhead.
const autotunedSendBytes = 3_410_000

var (
	javaClient = clientLibrary{256 << 10, 5, 30 * time.Second, 30 * time.Second, true}
	librdkafka = clientLibrary{autotunedSendBytes, 1_000_000, 30 * time.Second, 60 * time.Second, false}
	sarama     = clientLibrary{autotunedSendBytes, 5, 10 * time.Second, 30 * time.Second, true}
	kafkaJS    = clientLibrary{autotunedSendBytes, 1_000_000, 30 * time.Second, 30 * time.Second, true}
)

// producerPlan describes a bulkProducer.
type producerPlan struct {
	clientLibrary
	idempotent bool
	batchBytes int
	unacked    int // the application keeps at most this many batches unacknowledged
	// The application has burstBytes at its start, and then bytesPerSecond. A rate of 0 is unlimited.
	burstBytes, bytesPerSecond int
	collects                   bool // batches that have waited in the client are sent as one, of up to 1 MB
}

func (p producerPlan) maxInFlight() int {
	if p.idempotent {
		return min(p.unacked, 5)
	}
	return min(p.unacked, p.inFlight)
}

// bulkProducer writes batches of one record to a partition of broker 1, with acks=all. It retries
// for ever, and after a disconnect it sends all unacknowledged batches again, in order.
type bulkProducer struct {
	producerPlan
	c          *Cluster
	topic      string
	id         int
	producerID int64
	began      time.Duration

	conn       env.Conn
	isReady    bool
	sent       []sentBatch
	retries    []int // sorted
	batches    []bulkBatch
	takenBytes int // from the application
	resumeAt   time.Duration
	timerSet   bool
	stop       bool

	acked                 int
	connections, requests int
	firstProblem          string // a timeout, a disconnect or an error
	err                   error
}

type bulkBatch struct {
	bytes, retries int
	offset         int64 // from its acknowledgement
}

// bulkKey is the key of a record. It tells which request has brought it.
type bulkKey struct{ Producer, Batch, Connection, Request int32 }

type sentBatch struct {
	number int
	at     time.Duration
}

const (
	bulkClientID   = "bulk"
	produceVersion = 9
)

func (p *bulkProducer) connect() {
	p.connections++
	p.conn = p.c.Client.Net().Dial(p.c.Broker(1).Addr, env.DialOptions{}, p)
}

func (p *bulkProducer) isDone() bool { return p.acked == len(p.batches) || p.err != nil }

func (p *bulkProducer) Opened(env.Conn) {
	p.send(protocol.NewApiVersionsRequest(), 0, 0)
}

func (p *bulkProducer) send(req protocol.Request, version int16, recordBytes int) {
	h := protocol.NewRequestHeader()
	h.RequestApiKey, h.RequestApiVersion, h.ClientId = req.APIKey(), version, new(bulkClientID)
	b := env.NewBuffer(recordBytes + 256)
	frame, err := h.Encode(b.B[:0], protocol.RequestHeaderVersion(req.APIKey(), version))
	if err == nil {
		frame, err = req.Encode(frame, version)
	}
	p.err = cmp.Or(p.err, err)
	p.conn.Send(env.Outgoing{Parts: []env.Part{{Bytes: frame}}, Done: b.Release})
}

// pump sends what it may. A request is created once the one before it fits into the socket.
func (p *bulkProducer) pump() {
	now := p.c.Now()
	if len(p.sent) > 0 && now-p.sent[0].at > p.patience {
		p.interrupt("a request timed out")
		p.reconnect()
	}
	for p.isReady && now >= p.resumeAt && len(p.sent) < p.maxInFlight() && envsim.Unsent(p.conn) <= p.sendBuffer {
		number, ok := p.nextBatch()
		if !ok {
			break
		}
		p.requests++
		p.sent = append(p.sent, sentBatch{number, now})
		batch := p.batch(number)
		p.send(&protocol.ProduceRequest{Acks: -1, TimeoutMs: int32(p.timeout.Milliseconds()), TopicData: []protocol.ProduceRequestTopicProduceData{
			{Name: p.topic, PartitionData: []protocol.ProduceRequestPartitionProduceData{{Records: batch}}},
		}}, produceVersion, len(batch))
	}
	if !p.timerSet && !(p.stop && p.isDone()) {
		p.timerSet = true
		p.c.Client.AfterFunc(200*time.Millisecond, func() { p.timerSet = false; p.pump() })
	}
}

// nextBatch returns the first batch that awaits its retry, or else a new one.
func (p *bulkProducer) nextBatch() (number int, ok bool) {
	if len(p.retries) > 0 {
		number = p.retries[0]
		p.retries = p.retries[1:]
		return number, true
	}
	if p.stop || p.isWindowFull() || (p.bytesPerSecond > 0 && p.waitingBytes() < p.batchBytes) {
		return 0, false
	}
	bytes := p.batchBytes
	if p.collects {
		bytes *= min(p.waitingBytes(), len(bulkValue)) / p.batchBytes
	}
	p.takenBytes += bytes
	p.batches = append(p.batches, bulkBatch{bytes: bytes})
	return len(p.batches) - 1, true
}

// isWindowFull reports whether a new batch would make the leader forget one that is in flight, and may need a retry.
func (p *bulkProducer) isWindowFull() bool {
	const rememberedBatches = 5
	return p.idempotent && slices.ContainsFunc(p.sent, func(b sentBatch) bool { return len(p.batches)-b.number >= rememberedBatches })
}

// waitingBytes returns what the application has written, and the producer has not sent yet.
func (p *bulkProducer) waitingBytes() int {
	return p.burstBytes + int((p.c.Now()-p.began).Seconds()*float64(p.bytesPerSecond)) - p.takenBytes
}

var (
	bulkBuilder = record.NewBuilder(0, record.None)
	bulkValue   = make([]byte, 1_000_000)
)

// batch is valid until the next call.
func (p *bulkProducer) batch(number int) record.Batch {
	bulkBuilder.Reset(0, record.None)
	if p.idempotent {
		bulkBuilder.SetProducer(p.producerID, 0, int32(number))
	}
	key, keyErr := binary.Append(nil, binary.BigEndian, bulkKey{int32(p.id), int32(number), int32(p.connections), int32(p.requests)})
	bulkBuilder.Append(p.c.Client.Now().UnixMilli(), key, bulkValue[:p.batches[number].bytes])
	batch, err := bulkBuilder.Build()
	p.err = cmp.Or(p.err, keyErr, err)
	return batch
}

func (p *bulkProducer) Message(c env.Conn, b *env.Buffer) {
	defer b.Release()
	if c != p.conn {
		return
	}
	defer p.pump()
	if !p.isReady {
		p.isReady = true
		return
	}
	var header protocol.ResponseHeader
	var resp protocol.ProduceResponse
	d := wire.NewDecoder(b.B)
	if err := cmp.Or(header.Decode(d, 1), resp.Decode(d, produceVersion)); err != nil {
		p.err = err
		return
	}
	number, result := p.sent[0].number, resp.Responses[0].PartitionResponses[0]
	p.sent = p.sent[1:]
	if p.obeysThrottles {
		p.resumeAt = max(p.resumeAt, p.c.Now()+time.Duration(resp.ThrottleTimeMs)*time.Millisecond)
	}
	switch err := kerr.FromCode(result.ErrorCode); {
	case err == nil:
		p.batches[number].offset = result.BaseOffset
		p.acked++
	case result.ErrorCode == kerr.RequestTimedOut.Code: // slowness causes no other error
		p.interrupt(kerr.Name(result.ErrorCode))
		p.retry(number)
	default:
		p.err = fmt.Errorf("batch %d: %w", number, err)
	}
}

func (p *bulkProducer) retry(number int) {
	p.batches[number].retries++
	i, _ := slices.BinarySearch(p.retries, number)
	p.retries, p.resumeAt = slices.Insert(p.retries, i, number), max(p.resumeAt, p.c.Now()+RetryBackoff)
}

func (p *bulkProducer) interrupt(problem string) {
	p.firstProblem = cmp.Or(p.firstProblem, fmt.Sprintf("%s at %s", problem, p.c.Now().Round(time.Second)))
}

func (p *bulkProducer) Closed(c env.Conn, err error) {
	if c == p.conn {
		p.err = cmp.Or(p.err, errors.Join(errors.New("the broker has closed the connection"), err))
	}
}

func (p *bulkProducer) reconnect() {
	p.conn.Close()
	for _, batch := range p.sent {
		p.retry(batch.number)
	}
	p.conn, p.isReady, p.sent = nil, false, nil
	p.c.Client.AfterFunc(RetryBackoff, p.connect)
}

// bystander writes to a topic that has nothing to do with the bulk producers, once a second.
type bystander struct {
	topic      string
	valueBytes int
	since      time.Duration // of the write in flight, or 0
	slowest    time.Duration
}

func (b *bystander) tick(r *streamRun) {
	if b.since > 0 {
		b.slowest = max(b.slowest, r.Now()-b.since)
		return
	}
	b.since = r.Now()
	r.write(b.topic, "k", -1, b.valueBytes, func(took time.Duration) { b.since, b.slowest = 0, max(b.slowest, took) })
}
