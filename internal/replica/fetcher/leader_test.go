package fetcher

import (
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/replica/throttle"
	"github.com/ottla-io/ottla/internal/uuid"
)

// testLeader is broker 2, which leads topic t and responds as the test says.
type testLeader struct {
	node     *sim.Node
	requests int
	fetch    func(p *protocol.FetchRequestFetchPartition) *protocol.FetchResponsePartitionData
	list     func(timestamp int64) (offset int64, err int16)
	raw      []byte // if set, the body of every response
	atEnd    bool   // the last Fetch found nothing new, so its response is delayed
	// sessionID, if set, is the session that a full Fetch opens. Incremental ones then have nothing new.
	sessionID int32
	maxBytes  int32 // of the last Fetch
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
		out, err = l.respond(req).Encode(out, version)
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

// respond normally opens no session, so every request lists the partition.
func (l *testLeader) respond(req protocol.Request) protocol.Response {
	if _, ok := req.(*protocol.ListOffsetsRequest); ok {
		p := protocol.NewListOffsetsResponseListOffsetsPartitionResponse()
		p.Offset, p.ErrorCode = l.list(req.(*protocol.ListOffsetsRequest).Topics[0].Partitions[0].Timestamp)
		resp := protocol.NewListOffsetsResponse()
		resp.Topics = []protocol.ListOffsetsResponseListOffsetsTopicResponse{{Name: "t", Partitions: []protocol.ListOffsetsResponseListOffsetsPartitionResponse{p}}}
		return resp
	}
	l.maxBytes = req.(*protocol.FetchRequest).MaxBytes
	resp := protocol.NewFetchResponse()
	if resp.SessionId = l.sessionID; req.(*protocol.FetchRequest).SessionEpoch > 0 {
		return resp
	}
	d := l.fetch(&req.(*protocol.FetchRequest).Topics[0].Partitions[0])
	l.atEnd = len(d.Records) == 0 && d.ErrorCode == 0 && d.DivergingEpoch.EndOffset < 0
	resp.Responses = []protocol.FetchResponseFetchableTopicResponse{{Topic: "t", TopicId: uuid.UUID{1, 1}, Partitions: []protocol.FetchResponsePartitionData{*d}}}
	return resp
}

// log serves single records of epoch 0 up to end. All but the last are committed.
func (l *testLeader) log(end int64) {
	l.list = func(timestamp int64) (int64, int16) {
		if timestamp == replica.LatestTimestamp {
			return end, 0
		}
		return 0, 0
	}
	l.fetch = func(p *protocol.FetchRequestFetchPartition) *protocol.FetchResponsePartitionData {
		if p.FetchOffset == end {
			return partitionData(end-1, 0)
		}
		return partitionData(end-1, 0, leaderBatch(p.FetchOffset, 0, 1))
	}
}

// ledBy returns a world in which broker 1 follows a testLeader, and has copied five records.
func ledBy(t *testing.T, l *testLeader) (*world, *replica.Partition) {
	t.Helper()
	w := newWorld(t)
	l.node = w.sim.NewNode("n2")
	if _, err := l.node.Net().Listen(":9092", env.ListenOptions{MaxMessage: 1 << 20}, func(env.Conn) env.Handler { return l }); err != nil {
		t.Fatal(err)
	}
	l.log(5)
	p := w.follow(metadata.RegisterBrokerRecordBrokerEndpoint{Name: "PLAINTEXT", Host: "n2", Port: 9092})
	w.sim.RunFor(time.Second)
	w.expectLog(0, 4, 5)
	return w, p
}

// Only the first few deletions of a burst are logged at once. The others must be in the server's
// log before the follower sends its next request.
func TestEachRoundLogsItsDeletions(t *testing.T) {
	l := &testLeader{}
	w, p := ledBy(t, l)
	deletions := 0
	l.fetch = func(r *protocol.FetchRequestFetchPartition) *protocol.FetchResponsePartitionData {
		if logged := strings.Count(w.trace.String(), "Deleted records by raising"); logged != deletions {
			t.Errorf("%d of %d deletions are logged", logged, deletions)
		}
		if r.FetchOffset == 15 {
			return partitionData(15, 14)
		}
		deletions++
		return partitionData(r.FetchOffset+1, r.FetchOffset, leaderBatch(r.FetchOffset, 0, 1))
	}
	w.sim.RunFor(2 * time.Second)
	if start := p.Log().StartOffset(); start != 14 {
		t.Errorf("the log starts at %d, want 14", start)
	}
}

// Producers wait for the follower, so it retries quickly while a new leader lacks the metadata.
func TestFollowerRetriesQuicklyOnUnknownLeaderEpoch(t *testing.T) {
	l := &testLeader{}
	w, _ := ledBy(t, l)
	good := w.sim.Now() + 600*time.Millisecond // after the parked fetch has returned
	l.log(6)
	answer := l.fetch
	l.fetch = func(r *protocol.FetchRequestFetchPartition) *protocol.FetchResponsePartitionData {
		if w.sim.Now() >= good {
			return answer(r)
		}
		d := partitionData(-1, -1)
		d.ErrorCode = kerr.UnknownLeaderEpoch.Code
		return d
	}
	w.sim.RunFor(700 * time.Millisecond)
	w.expectLog(0, 5, 6)
}

// The follower skips a response of an earlier leader epoch, and a session sends each high watermark
// only once.
func TestSkippedHighWatermarkIsFetchedAgain(t *testing.T) {
	l := &testLeader{}
	w, p := ledBy(t, l)
	w.sim.RunFor(200 * time.Millisecond) // into the middle of a fetch's wait
	l.sessionID = 7
	l.fetch = func(*protocol.FetchRequestFetchPartition) *protocol.FetchResponsePartitionData {
		return partitionData(5, 0)
	}
	for range 2 { // the first change interrupts the waiting fetch, and the second is too soon for that
		change := metadata.NewPartitionChangeRecord()
		change.TopicId, change.PartitionId, change.Leader = p.ID, 0, 2
		w.replay(change)
		w.sim.RunFor(100 * time.Millisecond)
	}
	w.sim.RunFor(2 * time.Second)
	w.expectLog(0, 5, 5)
}

func TestAThrottledFollowerAsksForSmallSteps(t *testing.T) {
	l := &testLeader{}
	w, _ := ledBy(t, l)
	full := l.maxBytes
	w.replay(
		&metadata.ConfigRecord{ResourceType: image.ResourceBroker, Name: "follower.replication.throttled.rate", Value: new("1000")},
		&metadata.ConfigRecord{
			ResourceType: image.ResourceTopic, ResourceName: "t", Name: "follower.replication.throttled.replicas", Value: new("*"),
		},
	)
	w.replicas.ConfigsChanged([]string{"t"}, w.img)
	l.log(100)
	if w.sim.RunFor(2 * time.Second); l.maxBytes != throttle.StepBytes {
		t.Errorf("while it is behind, the follower asks for %d bytes", l.maxBytes)
	}
	l.fetch = func(*protocol.FetchRequestFetchPartition) *protocol.FetchResponsePartitionData {
		return partitionData(99, 0)
	}
	if w.sim.RunFor(2 * time.Second); l.maxBytes != full {
		t.Errorf("while the leader withholds the records, the follower asks for %d bytes, want %d", l.maxBytes, full)
	}
	l.log(100)
	if w.sim.RunFor(time.Minute); l.maxBytes != full {
		t.Errorf("once it has caught up, the follower asks for %d bytes, want %d", l.maxBytes, full)
	}
}

// After an invalid response, the follower keeps its committed records and backs off. It resumes
// once the responses are valid again.
func TestInvalidLeaderResponses(t *testing.T) {
	failed := func(code int16) *protocol.FetchResponsePartitionData {
		d := partitionData(-1, -1)
		d.ErrorCode = code
		return d
	}
	diverging := func(epoch int32, end int64) *protocol.FetchResponsePartitionData {
		d := partitionData(4, 0)
		d.DivergingEpoch.Epoch, d.DivergingEpoch.EndOffset = epoch, end
		return d
	}
	big := leaderBatch(5, 0, 1)
	for name, d := range map[string]*protocol.FetchResponsePartitionData{
		"part of a batch":               partitionData(9, 0, big[:len(big)-1]),
		"a batch of a future epoch":     partitionData(9, 0, leaderBatch(5, 7, 1)),
		"offsets already in the log":    partitionData(9, 0, leaderBatch(1, 0, 3)),
		"zero bytes as records":         partitionData(9, 0, make([]byte, 200)),
		"an unknown error code":         failed(9999),
		"a false OFFSET_OUT_OF_RANGE":   failed(kerr.OffsetOutOfRange.Code),
		"a divergence at the log end":   diverging(0, 5),
		"a divergence past the log end": diverging(3, 1000),
		"negative watermarks":           partitionData(-5, -7),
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
	l.check(t, w, p, "ListOffsets without an offset")
}

func TestAFollowerBelowTheLeadersLogCopiesAllOfIt(t *testing.T) {
	l := &testLeader{}
	w, _ := ledBy(t, l)
	l.list = func(timestamp int64) (int64, int16) {
		if timestamp == replica.LatestTimestamp {
			return 60, 0
		}
		return 50, 0
	}
	l.fetch = func(r *protocol.FetchRequestFetchPartition) *protocol.FetchResponsePartitionData {
		d := partitionData(60, 50)
		if r.FetchOffset < 50 {
			d.ErrorCode = kerr.OffsetOutOfRange.Code
		} else if r.FetchOffset < 60 {
			d.Records = leaderBatch(r.FetchOffset, 0, 1)
		}
		return d
	}
	w.sim.RunFor(5 * time.Second)
	w.expectLog(50, 60, 60)
}

func (l *testLeader) check(t *testing.T, w *world, p *replica.Partition, name string) {
	t.Helper()
	end := p.Log().EndOffset()
	l.requests = 0
	w.sim.RunFor(10 * time.Second)
	if now := p.Log().EndOffset(); now != end || p.HighWatermark() < 4 || p.Log().StartOffset() != 0 {
		t.Errorf("%s: log start %d, high watermark %d, log end %d", name, p.Log().StartOffset(), p.HighWatermark(), now)
	}
	if l.requests > 40 {
		t.Errorf("%s: %d requests in ten seconds", name, l.requests)
	}
	l.raw = nil
	l.log(end + 3)
	w.sim.RunFor(3 * time.Second)
	w.expectLog(0, end+2, end+3)
}
