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

// burst is a producer that sends its requests at once, and notes the millisecond of each response.
type burst struct {
	world     *sim.World
	sizes     []int
	responded []int64
}

func (b *burst) Opened(c env.Conn) {
	for i, size := range b.sizes {
		req := protocol.NewProduceRequest()
		req.Acks, req.TopicData = -1, []protocol.ProduceRequestTopicProduceData{
			{Name: "t", PartitionData: []protocol.ProduceRequestPartitionProduceData{{Records: make([]byte, size)}}},
		}
		c.Send(env.Outgoing{Parts: []env.Part{{Bytes: reqFrame(req, 9, int32(i), "")[env.LengthPrefixBytes:]}}})
	}
}

func (b *burst) Message(_ env.Conn, m *env.Buffer) {
	b.responded = append(b.responded, b.world.Now().Milliseconds())
	m.Release()
}

func (b *burst) Closed(env.Conn, error) {}

func TestOnlyTheResponsesOfAConvoyAreSpaced(t *testing.T) {
	convoy := []int{5000, 1000, 1000, 1000, 1000}
	for name, c := range map[string]struct {
		sizes []int
		took  time.Duration
		want  []int64
	}{
		"convoy":         {convoy, 80 * time.Millisecond, []int64{80, 96, 112, 128, 144}},
		"equal requests": {[]int{1000, 1000, 1000, 1000, 1000}, 80 * time.Millisecond, []int64{80, 80, 80, 80, 80}},
		"four requests":  {convoy[:4], 80 * time.Millisecond, []int64{80, 80, 80, 80}},
		"six requests":   {append(convoy[:5:5], 100), 80 * time.Millisecond, []int64{80, 80, 80, 80, 80, 80}},
		"fast commits":   {convoy, 9 * time.Millisecond, []int64{9, 9, 9, 9, 9}},
		"slow commits":   {convoy, 300 * time.Millisecond, []int64{300, 300, 300, 300, 300}},
	} {
		w := sim.NewWorld(1, sim.Options{Network: sim.NetworkFaults{MinLatency: time.Microsecond, MaxLatency: time.Microsecond}})
		node, producer := w.NewNode("n"), &burst{world: w, sizes: c.sizes}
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
			return newTyped((*slowLog).produce).newCall(&slowLog{node, c.took})
		}}
		s.Serve("PLAINTEXT")
		w.NewNode("producer").Net().Dial(addr, env.DialOptions{}, producer)
		if w.RunFor(time.Second); !slices.Equal(producer.responded, c.want) {
			t.Errorf("%s: the responses arrive after %v ms, want %v", name, producer.responded, c.want)
		}
	}
}
