package server

import (
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// slowLog responds to each Produce request after the same time, and notes the millisecond of its append.
type slowLog struct {
	world           *sim.World
	node            *sim.Node
	took            time.Duration
	hasSlowFollower bool
	appended        []int64
	maxProduces     int
	exemptsSmall    bool
}

func (l *slowLog) produce(ctx *rpc.Context, _ *protocol.ProduceRequest, respond func(*protocol.ProduceResponse)) {
	l.appended = append(l.appended, l.world.Now().Milliseconds())
	ctx.Flow.Appended(l.hasSlowFollower)
	l.node.AfterFunc(l.took, func() { respond(protocol.NewProduceResponse()) })
}

// timedProducer sends a request at each of the given milliseconds.
type timedProducer struct {
	node         *sim.Node
	requestBytes int
	sent         []int64
}

func (p *timedProducer) Opened(c env.Conn) {
	req := &protocol.ProduceRequest{Acks: -1, TopicData: []protocol.ProduceRequestTopicProduceData{
		{Name: "t", PartitionData: []protocol.ProduceRequestPartitionProduceData{{Records: make([]byte, p.requestBytes)}}},
	}}
	frame := reqFrame(req, 9, 0, "")[env.LengthPrefixBytes:]
	for _, ms := range p.sent {
		p.node.AfterFunc(time.Duration(ms)*time.Millisecond, func() { c.Send(env.Outgoing{Parts: []env.Part{{Bytes: frame}}}) })
	}
}

func (p *timedProducer) Message(_ env.Conn, m *env.Buffer) { m.Release() }
func (p *timedProducer) Closed(env.Conn, error)            {}

func TestWhenAConnectionReadsItsProduceRequests(t *testing.T) {
	for name, c := range map[string]struct {
		took            time.Duration
		hasSlowFollower bool
		requestBytes    int
		sent, want      []int64
	}{
		"fast responses":        {80 * time.Millisecond, false, 1000, []int64{0, 0, 0, 0}, []int64{0, 0, 0, 0}},
		"many small requests":   {80 * time.Millisecond, false, 1000, make([]int64, 8), []int64{0, 0, 0, 0, 0, 0, 80, 80}},
		"a window that grows":   {80 * time.Millisecond, false, 600_000, []int64{0, 0, 0, 0}, []int64{0, 80, 160, 160}},
		"a slow follower":       {80 * time.Millisecond, true, 1000, []int64{0, 0, 0}, []int64{0, 80, 160}},
		"after a slow response": {2 * time.Second, false, 1000, []int64{0, 3000, 3000, 3000}, []int64{0, 3000, 5000, 7000}},
		"behind a slow request": {2 * time.Second, false, 1000, []int64{0, 1500, 1500, 1500}, []int64{0, 1500, 3500, 5500}},
	} {
		w := sim.NewWorld(1, sim.Options{Network: sim.NetworkFaults{MinLatency: time.Microsecond, MaxLatency: time.Microsecond}})
		log := &slowLog{world: w, node: w.NewNode("n"), took: c.took, hasSlowFollower: c.hasSlowFollower, maxProduces: 6}
		p := &timedProducer{node: w.NewNode("producer"), requestBytes: c.requestBytes, sent: c.sent}
		p.node.Net().Dial(log.serve(t), env.DialOptions{}, p)
		w.RunFor(10 * time.Second)
		if !slices.Equal(log.appended, c.want) {
			t.Errorf("%s: the requests are appended after %v ms, want %v", name, log.appended, c.want)
		}
	}
}

func TestTheSettingLimitsTheProduceRequestsInProgress(t *testing.T) {
	const key = "ottla.max.in.flight.produce.requests="
	for _, c := range []struct {
		setting            string
		requestBytes, want int
		hasSlowFollower    bool
	}{
		{"", 1000, 32, false}, {"", 10_000, 14, false}, {"", 50_000, 6, false}, {"", 1000, 1, true},
		{key + "1", 1000, 1, false}, {key + "6", 1000, 6, false}, {key + "32", 10_000, 32, false},
	} {
		setting, want := c.setting, c.want
		entries, _ := config.ParseProperties("server.properties", []byte("process.roles=broker\nnode.id=1\n"+
			"controller.listener.names=CONTROLLER\ncontroller.quorum.bootstrap.servers=c:9093\n"+setting))
		cfg, err := config.New(entries)
		if err != nil {
			t.Fatal(err)
		}
		w := sim.NewWorld(1, sim.Options{})
		log := &slowLog{world: w, node: w.NewNode("n"), took: time.Hour, maxProduces: OptionsFrom(cfg).MaxProducesInFlight}
		log.exemptsSmall, log.hasSlowFollower = OptionsFrom(cfg).ExemptsSmallProduces, c.hasSlowFollower
		p := &timedProducer{node: w.NewNode("producer"), requestBytes: c.requestBytes, sent: make([]int64, 40)}
		p.node.Net().Dial(log.serve(t), env.DialOptions{}, p)
		w.RunFor(500 * time.Millisecond)
		if len(log.appended) != want {
			t.Errorf("%q: %d requests are in progress, want %d", setting, len(log.appended), want)
		}
	}
}

func TestSmallRequestsAreExemptAgainAMinuteAfterASlowFollower(t *testing.T) {
	for burstMs, want := range map[int64]int{1000: 6, 59_000: 6, 61_000: 32} {
		w := sim.NewWorld(1, sim.Options{})
		log := &slowLog{world: w, node: w.NewNode("n"), hasSlowFollower: true, maxProduces: 6, exemptsSmall: true}
		p := &timedProducer{node: w.NewNode("producer"), requestBytes: 1000, sent: append([]int64{0}, slices.Repeat([]int64{burstMs}, 40)...)}
		p.node.Net().Dial(log.serve(t), env.DialOptions{}, p)
		w.RunFor(500 * time.Millisecond)
		log.hasSlowFollower = false
		log.took = time.Hour
		w.RunFor(time.Duration(burstMs) * time.Millisecond)
		if got := len(log.appended) - 1; got != want {
			t.Errorf("after %d ms, %d requests are in progress, want %d", burstMs, got, want)
		}
	}
}

func (l *slowLog) serve(t *testing.T) (addr string) {
	t.Helper()
	s := New(l.node, Options{
		KRaftVersion: func() int16 { return 1 }, Image: func() *image.Image { return image.Empty },
		MaxRequest: megabyte, MaxInFlight: 32, MaxProducesInFlight: l.maxProduces, MaxInFlightBytes: 8 * megabyte,
		ExemptsSmallProduces: l.exemptsSmall,
	})
	addr, err := s.Listen("PLAINTEXT", "n:9092", OnBroker)
	if err != nil {
		t.Fatal(err)
	}
	s.Bind(Targets{})
	s.listeners[0].table[protocol.KeyProduce] = &api{key: protocol.KeyProduce, max: 9, times: new(requestTimes), newCall: func() exchange {
		return newTyped((*slowLog).produce).newCall(l)
	}}
	s.Serve("PLAINTEXT")
	return addr
}
