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
	"github.com/ottla-io/ottla/internal/uuid"
)

// dialAsNode connects as Ottla's nodes do.
func dialAsNode(t *testing.T, addr string) peer {
	t.Helper()
	req := &protocol.ApiVersionsRequest{ClientSoftwareName: "ottla", ClientSoftwareVersion: "1"}
	req.SetLineage(protocol.Lineage{Client: uuid.UUID{1}})
	p := dial(t, addr)
	p.send(reqFrame(req, 3, 0, "node"))
	p.read()
	return p
}

type anyHandler func(*rpc.Context, protocol.Request, func(protocol.Response))

func (h anyHandler) handle(ctx *rpc.Context, req protocol.Request, respond func(protocol.Response)) {
	h(ctx, req, respond)
}

// serveAll runs a simulated server that passes the requests of all rows of a kind to one handler, except ApiVersions.
func serveAll(t *testing.T, n *sim.Node, addr string, kind Kind, o Options, h anyHandler) *Server {
	t.Helper()
	o.KRaftVersion = func() int16 { return 1 }
	o.Image = func() *image.Image { return image.Empty }
	o.MaxRequest = megabyte
	o.MaxInFlight, o.MaxInFlightBytes = 32, 8*megabyte
	s := New(n, o)
	if _, err := s.Listen("PLAINTEXT", addr, kind); err != nil {
		t.Fatal(err)
	}
	s.Bind(Targets{})
	for _, r := range apis {
		if r.kind != kind || r.key == protocol.KeyApiVersions {
			continue
		}
		s.listeners[0].table[r.key] = &api{
			key: r.key, min: r.min, max: r.max, check: r.check, times: new(requestTimes),
			newCall: func() exchange {
				x := &genericCall[anyHandler]{h: &genericHandler[anyHandler]{anyHandler.handle}, target: h}
				x.onSent = x.done
				return x
			},
		}
	}
	s.Serve("PLAINTEXT")
	return s
}

// startTimes sends requests without waiting, and returns the milliseconds at which they start. Each takes 100 ms.
func startTimes(t *testing.T, isNode bool, during func(*sim.Node, *rpc.Context), keys ...int16) (started []int64) {
	t.Helper()
	w := sim.NewWorld(1, sim.Options{Network: sim.NetworkFaults{MinLatency: time.Microsecond, MaxLatency: time.Microsecond}})
	n, from := w.NewNode("n"), w.NewNode("client")
	s := serveAll(t, n, "n:9092", OnBroker, Options{}, func(ctx *rpc.Context, req protocol.Request, respond func(protocol.Response)) {
		started = append(started, w.Now().Round(10*time.Millisecond).Milliseconds())
		during(n, ctx)
		n.AfterFunc(100*time.Millisecond, func() { respond(protocol.NewResponse(req.APIKey())) })
	})
	client := rpc.NewClient(from, "n:9092", "client")
	if isNode {
		client = rpc.Dialer{}.NewClient(from, rpc.Peer{Address: rpc.At("n:9092")})
	}
	from.Do("send", func() {
		for _, key := range keys {
			req := protocol.NewRequest(key)
			if produce, ok := req.(*protocol.ProduceRequest); ok {
				produce.Acks = -1
			}
			client.Send(req, s.listeners[0].table[key].max, time.Minute, func(_ protocol.Response, err error) {
				if err != nil {
					t.Errorf("%s: %v", protocol.Lookup(key).Name, err)
				}
			})
		}
	})
	w.RunFor(time.Minute)
	return started
}

func idle(*sim.Node, *rpc.Context) {}

// Every API meets itself, and the two that may overlap, from both sides.
func TestAClientsRequestStartsWhenTheEarlierOnesHaveTheirResponses(t *testing.T) {
	for _, r := range apis {
		if r.kind != OnBroker || r.key == protocol.KeyApiVersions {
			continue
		}
		keys := []int16{protocol.KeyProduce, r.key, r.key, protocol.KeyOffsetCommit, r.key, protocol.KeyProduce}
		want := []int64{0, 100, 200, 300, 400, 500}
		switch r.key {
		case protocol.KeyProduce:
			want = []int64{0, 0, 0, 100, 200, 200}
		case protocol.KeyOffsetCommit:
			want = []int64{0, 100, 100, 100, 100, 200}
		}
		if got := startTimes(t, false, idle, keys...); !slices.Equal(got, want) {
			t.Errorf("%s: the requests start after %v ms, want %v", protocol.Lookup(r.key).Name, got, want)
		}
	}
}

func TestANodesRequestsOverlapUpToALargeListing(t *testing.T) {
	got := startTimes(t, true, idle,
		protocol.KeyWriteTxnMarkers, protocol.KeyWriteTxnMarkers, protocol.KeyAddPartitionsToTxn, protocol.KeyProduce, protocol.KeyFetch,
		protocol.KeyOffsetFetch, protocol.KeyOffsetFetch, protocol.KeyListGroups)
	if want := []int64{0, 0, 0, 0, 0, 0, 100, 200}; !slices.Equal(got, want) {
		t.Errorf("the requests start after %v ms, want %v", got, want)
	}
}

func TestAHeldProduceIsNotOvertaken(t *testing.T) {
	verify := func(n *sim.Node, ctx *rpc.Context) { n.AfterFunc(30*time.Millisecond, ctx.Flow.Hold()) }
	got := startTimes(t, false, verify, protocol.KeyProduce, protocol.KeyProduce, protocol.KeyProduce, protocol.KeyEndTxn)
	if want := []int64{0, 30, 60, 160}; !slices.Equal(got, want) {
		t.Errorf("the requests start after %v ms, want %v", got, want)
	}
}

// closeWatcher sends one request, and closes its connection a moment later.
type closeWatcher struct{ node *sim.Node }

func (c closeWatcher) Opened(conn env.Conn) {
	conn.Send(env.Outgoing{Parts: []env.Part{{Bytes: reqFrame(protocol.NewShareFetchRequest(), 1, 0, "")[env.LengthPrefixBytes:]}}})
	c.node.AfterFunc(time.Second, conn.Close)
}
func (closeWatcher) Message(_ env.Conn, m *env.Buffer) { m.Release() }
func (closeWatcher) Closed(env.Conn, error)            {}

// A share session, for example, must release its records when the consumer has gone.
func TestACloseIsNoticedDuringALongPoll(t *testing.T) {
	w := sim.NewWorld(1, sim.Options{})
	isClosed := false
	serveAll(t, w.NewNode("n"), "n:9092", OnBroker, Options{}, func(ctx *rpc.Context, _ protocol.Request, _ func(protocol.Response)) {
		ctx.Conn.WhenClosed(func() { isClosed = true })
	})
	client := closeWatcher{w.NewNode("client")}
	client.node.Net().Dial("n:9092", env.DialOptions{}, client)
	if !w.RunUntil(2*time.Second, func() bool { return isClosed }) {
		t.Error("the server has not noticed the close")
	}
}
