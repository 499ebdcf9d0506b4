package server

import (
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// slowLog responds to each Produce request after the same time.
type slowLog struct {
	node *sim.Node
	took time.Duration
}

func (l *slowLog) produce(_ *rpc.Context, _ *protocol.ProduceRequest, respond func(*protocol.ProduceResponse)) {
	l.node.AfterFunc(l.took, func() { respond(protocol.NewProduceResponse()) })
}

// testProducer sends requests of the given sizes at once, and notes the millisecond of each response.
type testProducer struct {
	world *sim.World
	sizes []int
	// next returns the sizes of the requests that follow the nth response.
	next      func(n int) []int
	responded []int64
}

func (p *testProducer) Opened(c env.Conn) { p.send(c, p.sizes) }

func (p *testProducer) send(c env.Conn, sizes []int) {
	for _, size := range sizes {
		req := protocol.NewProduceRequest()
		req.Acks, req.TopicData = -1, []protocol.ProduceRequestTopicProduceData{
			{Name: "t", PartitionData: []protocol.ProduceRequestPartitionProduceData{{Records: make([]byte, size)}}},
		}
		c.Send(env.Outgoing{Parts: []env.Part{{Bytes: reqFrame(req, 9, 0, "")[env.LengthPrefixBytes:]}}})
	}
}

func (p *testProducer) Message(c env.Conn, m *env.Buffer) {
	p.responded = append(p.responded, p.world.Now().Milliseconds())
	if m.Release(); p.next != nil {
		p.send(c, p.next(len(p.responded)))
	}
}

func (p *testProducer) Closed(env.Conn, error) {}

// run lets the producer write for five seconds to a server whose commits take the given time.
func (p *testProducer) run(t *testing.T, took time.Duration) {
	t.Helper()
	p.world = sim.NewWorld(1, sim.Options{Network: sim.NetworkFaults{MinLatency: time.Microsecond, MaxLatency: time.Microsecond}})
	node := p.world.NewNode("n")
	s := New(node, Options{
		KRaftVersion: func() int16 { return 1 }, Image: func() *image.Image { return image.Empty },
		MaxRequest: megabyte, MaxInFlight: 32, MaxInFlightBytes: megabyte,
	})
	addr, err := s.Listen("PLAINTEXT", "n:9092", OnBroker)
	if err != nil {
		t.Fatal(err)
	}
	s.Bind(Targets{})
	s.listeners[0].table[protocol.KeyProduce] = &api{key: protocol.KeyProduce, max: 9, times: new(requestTimes), newCall: func() exchange {
		return newTyped((*slowLog).produce).newCall(&slowLog{node, took})
	}}
	s.Serve("PLAINTEXT")
	p.world.NewNode("producer").Net().Dial(addr, env.DialOptions{}, p)
	p.world.RunFor(5 * time.Second)
}

var convoySizes = []int{5000, 1000, 1000, 1000, 1000}

func TestOnlyTheResponsesOfAConvoyAreSpaced(t *testing.T) {
	for name, c := range map[string]struct {
		sizes []int
		took  time.Duration
		want  []int64
	}{
		"convoy":         {convoySizes, 80 * time.Millisecond, []int64{80, 96, 112, 128, 144}},
		"equal requests": {[]int{1000, 1000, 1000, 1000, 1000}, 80 * time.Millisecond, []int64{80, 80, 80, 80, 80}},
		"four requests":  {convoySizes[:4], 80 * time.Millisecond, []int64{80, 80, 80, 80}},
		"six requests":   {append(convoySizes[:5:5], 100), 80 * time.Millisecond, []int64{80, 80, 80, 80, 80, 80}},
		"fast commits":   {convoySizes, 9 * time.Millisecond, []int64{9, 9, 9, 9, 9}},
		"slow commits":   {convoySizes, 300 * time.Millisecond, []int64{300, 300, 300, 300, 300}},
	} {
		p := testProducer{sizes: c.sizes}
		if p.run(t, c.took); !slices.Equal(p.responded, c.want) {
			t.Errorf("%s: the responses arrive after %v ms, want %v", name, p.responded, c.want)
		}
	}
}

func TestSpacingBacksOffForAProducerThatWaitsForAllResponses(t *testing.T) {
	p := testProducer{sizes: convoySizes, next: func(n int) []int {
		if n%convoyLength == 0 {
			return convoySizes
		}
		return nil
	}}
	p.run(t, 80*time.Millisecond)
	var spaced []int
	for i := 0; i+convoyLength <= len(p.responded); i += convoyLength {
		if p.responded[i+convoyLength-1]-p.responded[i] > 1 {
			spaced = append(spaced, i/convoyLength)
		}
	}
	if want := []int{0, 5, 26}; !slices.Equal(spaced, want) {
		t.Errorf("the rounds %v are spaced, want %v", spaced, want)
	}
}

func TestSpacingThatSpreadsTheRequestsDoesNotBackOff(t *testing.T) {
	// The second round is spread. Then the producer pauses, and sends a new convoy.
	p := testProducer{sizes: convoySizes, next: func(n int) []int {
		return map[int][]int{1: {1000}, 2: {1000}, 3: {1000}, 4: {1000}, 5: {1000}, 10: convoySizes}[n]
	}}
	want := []int64{304, 320, 336, 352, 368}
	if p.run(t, 80*time.Millisecond); !slices.Equal(p.responded[10:], want) {
		t.Errorf("the responses arrive after %v ms, and the last should after %v", p.responded, want)
	}
}
