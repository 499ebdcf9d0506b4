package replica

import (
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
	"github.com/ottla-io/ottla/internal/uuid"
)

// testLeader is broker 2, which leads topic t and answers as the test likes.
type testLeader struct {
	node     *sim.Node
	requests int
	fetch    func(p *protocol.FetchRequestFetchPartition) *protocol.FetchResponsePartitionData
	list     func(timestamp int64) (offset int64, err int16)
	raw      []byte // an answer to everything, if it is set
	atEnd    bool   // the last answer to a fetch had nothing new, and waits
}

func (l *testLeader) Opened(env.Conn)        {}
func (l *testLeader) Closed(env.Conn, error) {}

func (l *testLeader) Message(c env.Conn, b *env.Buffer) {
	defer b.Release()
	l.requests++
	key, version := int16(b.B[0])<<8|int16(b.B[1]), int16(b.B[2])<<8|int16(b.B[3])
	d, h, req := wire.NewDecoder(b.B), protocol.NewRequestHeader(), protocol.NewRequest(key)
	err := h.Decode(d, protocol.RequestHeaderVersion(key, version))
	if err == nil {
		err = req.Decode(d, version)
	}
	if err != nil {
		panic(err)
	}
	out, err := (&protocol.ResponseHeader{CorrelationId: h.CorrelationId}).Encode(nil, protocol.ResponseHeaderVersion(key, version))
	if err == nil && key == protocol.KeyApiVersions {
		l.requests--
		served := &protocol.ApiVersionsResponse{ApiKeys: []protocol.ApiVersionsResponseApiVersion{{ApiKey: protocol.KeyFetch, MaxVersion: 18}, {ApiKey: protocol.KeyListOffsets, MaxVersion: 11}}}
		out, _ = served.Encode(out, version)
		c.Send(env.Outgoing{Parts: []env.Part{{Bytes: out}}})
		return
	}
	if err == nil && l.raw == nil {
		out, err = l.answer(req).Encode(out, version)
	}
	if err != nil {
		panic(err)
	}
	send := func() { c.Send(env.Outgoing{Parts: []env.Part{{Bytes: append(out, l.raw...)}}}) }
	if r, ok := req.(*protocol.FetchRequest); ok && l.raw == nil && l.atEnd {
		l.node.AfterFunc(time.Duration(r.MaxWaitMs)*time.Millisecond, send)
		return
	}
	send()
}

// answer is to requests that name the one partition again and again: there is no session.
func (l *testLeader) answer(req protocol.Request) protocol.Response {
	if _, ok := req.(*protocol.ListOffsetsRequest); ok {
		p := protocol.NewListOffsetsResponseListOffsetsPartitionResponse()
		p.Offset, p.ErrorCode = l.list(req.(*protocol.ListOffsetsRequest).Topics[0].Partitions[0].Timestamp)
		resp := protocol.NewListOffsetsResponse()
		resp.Topics = []protocol.ListOffsetsResponseListOffsetsTopicResponse{{Name: "t", Partitions: []protocol.ListOffsetsResponseListOffsetsPartitionResponse{p}}}
		return resp
	}
	d := l.fetch(&req.(*protocol.FetchRequest).Topics[0].Partitions[0])
	l.atEnd = len(d.Records) == 0 && d.ErrorCode == 0 && d.DivergingEpoch.EndOffset < 0
	resp := protocol.NewFetchResponse()
	resp.Responses = []protocol.FetchResponseFetchableTopicResponse{{Topic: "t", TopicId: uuid.UUID{1, 1}, Partitions: []protocol.FetchResponsePartitionData{*d}}}
	return resp
}

// log answers out of a log of single records in epoch 0, of which all but the last one are committed.
func (l *testLeader) log(end int64) {
	l.list = func(timestamp int64) (int64, int16) {
		if timestamp == latest {
			return end, 0
		}
		return 0, 0
	}
	l.fetch = func(p *protocol.FetchRequestFetchPartition) *protocol.FetchResponsePartitionData {
		if p.FetchOffset == end {
			return answerOf(end-1, 0)
		}
		return answerOf(end-1, 0, leaderBatch(p.FetchOffset, 0, 1))
	}
}

// ledBy is a world in which broker 1 follows a testLeader, and has copied five records.
func ledBy(t *testing.T, l *testLeader) (*world, *Partition) {
	t.Helper()
	w := newWorld(t)
	l.node = w.sim.NewNode("n2")
	if _, err := l.node.Net().Listen(":9092", env.ListenOptions{MaxMessage: 1 << 20}, func(env.Conn) env.Handler { return l }); err != nil {
		t.Fatal(err)
	}
	r := brokerRecord(2).(*metadata.RegisterBrokerRecord)
	r.EndPoints = []metadata.RegisterBrokerRecordBrokerEndpoint{{Name: "PLAINTEXT", Host: "n2", Port: 9092}}
	l.log(5)
	w.replay(brokerRecord(1), r)
	p := w.create("t", 1, 2, 1)
	w.sim.RunFor(time.Second)
	p.expectLog(t, 0, 4, 5)
	return w, p
}

// A leader that has not heard yet that it leads is asked again soon: producers wait for that.
func TestANewLeaderIsAskedAgainSoon(t *testing.T) {
	l := &testLeader{}
	w, p := ledBy(t, l)
	good := w.sim.Now() + 600*time.Millisecond // a fetch that waits is answered first
	l.log(6)
	answer := l.fetch
	l.fetch = func(r *protocol.FetchRequestFetchPartition) *protocol.FetchResponsePartitionData {
		if w.sim.Now() >= good {
			return answer(r)
		}
		d := answerOf(-1, -1)
		d.ErrorCode = kerr.UnknownLeaderEpoch.Code
		return d
	}
	w.sim.RunFor(700 * time.Millisecond)
	p.expectLog(t, 0, 5, 6)
}

// Whatever a leader answers, what is committed stays, the leader is not asked all the time, and when it comes to its senses the follower goes on.
func TestALeaderThatAnswersNonsense(t *testing.T) {
	failed := func(code int16) *protocol.FetchResponsePartitionData {
		d := answerOf(-1, -1)
		d.ErrorCode = code
		return d
	}
	diverging := func(epoch int32, end int64) *protocol.FetchResponsePartitionData {
		d := answerOf(4, 0)
		d.DivergingEpoch.Epoch, d.DivergingEpoch.EndOffset = epoch, end
		return d
	}
	big := leaderBatch(5, 0, 1)
	for name, d := range map[string]*protocol.FetchResponsePartitionData{
		"part of a batch":                  answerOf(9, 0, big[:len(big)-1]),
		"a batch of an epoch to come":      answerOf(9, 0, leaderBatch(5, 7, 1)),
		"offsets that are here":            answerOf(9, 0, leaderBatch(1, 0, 3)),
		"bytes":                            answerOf(9, 0, make([]byte, 200)),
		"an error that there is not":       failed(9999),
		"out of range, and it is in range": failed(kerr.OffsetOutOfRange.Code),
		"a divergence that is none":        diverging(0, 5),
		"a divergence behind the end":      diverging(3, 1000),
		"watermarks that cannot be":        answerOf(-5, -7),
	} {
		l := &testLeader{}
		w, p := ledBy(t, l)
		l.fetch = func(*protocol.FetchRequestFetchPartition) *protocol.FetchResponsePartitionData { return d }
		l.check(t, w, p, name)
	}
	l := &testLeader{}
	w, p := ledBy(t, l)
	l.raw = []byte{1, 2, 3}
	l.check(t, w, p, "three bytes")
	l.raw = nil
	l.fetch = func(*protocol.FetchRequestFetchPartition) *protocol.FetchResponsePartitionData {
		return failed(kerr.OffsetOutOfRange.Code)
	}
	l.list = func(int64) (int64, int16) { return -1, 0 }
	l.check(t, w, p, "a log that is nowhere")
}

func (l *testLeader) check(t *testing.T, w *world, p *Partition, name string) {
	t.Helper()
	end := p.Log().EndOffset()
	l.requests = 0
	w.sim.RunFor(10 * time.Second)
	if now := p.Log().EndOffset(); now != end || p.HighWatermark() < 4 || p.Log().StartOffset() != 0 {
		t.Errorf("%s: the log begins at %d, is committed up to %d and ends at %d", name, p.Log().StartOffset(), p.HighWatermark(), now)
	}
	if l.requests > 40 {
		t.Errorf("%s: %d requests in ten seconds", name, l.requests)
	}
	l.raw = nil
	l.log(end + 3)
	w.sim.RunFor(3 * time.Second)
	p.expectLog(t, 0, end+2, end+3)
}
