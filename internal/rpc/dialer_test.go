package rpc

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/protocol"
)

// nodeWorld has a negotiating client, and a server with Kafka 3.9's versions of Fetch and Vote.
type nodeWorld struct {
	*world
	addr     string
	versions []int16 // of the requests after the handshake
	records  []byte  // in each Fetch response
}

func newNodeWorld(t *testing.T, d Dialer) *nodeWorld {
	w := &nodeWorld{world: newWorld(t), addr: "a:9092"}
	w.client = d.NewClient(w.b, Peer{ClientID: "test", Address: func() string { return w.addr }})
	w.server.answer = func(c env.Conn, h *protocol.RequestHeader) {
		resp := protocol.NewResponse(h.RequestApiKey)
		switch r := resp.(type) {
		case *protocol.ApiVersionsResponse:
			r.ApiKeys = []protocol.ApiVersionsResponseApiVersion{{ApiKey: protocol.KeyFetch, MaxVersion: 17}, {ApiKey: protocol.KeyVote, MaxVersion: 1}}
		case *protocol.FetchResponse:
			r.Responses = []protocol.FetchResponseFetchableTopicResponse{{Partitions: []protocol.FetchResponsePartitionData{{Records: w.records}}}}
		}
		if h.RequestApiKey != protocol.KeyApiVersions {
			w.versions = append(w.versions, h.RequestApiVersion)
		}
		b, _ := (&protocol.ResponseHeader{CorrelationId: h.CorrelationId}).Encode(nil, protocol.ResponseHeaderVersion(h.RequestApiKey, h.RequestApiVersion))
		b, err := resp.Encode(b, h.RequestApiVersion)
		if err != nil {
			t.Fatal(err)
		}
		c.Send(env.Outgoing{Parts: []env.Part{{Bytes: b}}})
	}
	return w
}

// call sends a request with a timeout of two seconds and waits for its result.
func (w *nodeWorld) call(req protocol.Request, version int16) error {
	pending := errors.New("done was not called")
	result := pending
	w.client.Send(req, version, 2*time.Second, func(_ protocol.Response, err error) { result = err })
	w.RunUntil(time.Minute, func() bool { return !errors.Is(result, pending) })
	return result
}

func (w *nodeWorld) expectFetches(t *testing.T, want ...error) {
	t.Helper()
	for i, want := range want {
		if err := w.call(protocol.NewFetchRequest(), 18); !errors.Is(err, want) {
			t.Fatalf("fetch %d: %v, want %v", i, err, want)
		}
	}
}

func TestVersionsAreNegotiated(t *testing.T) {
	w := newNodeWorld(t, Dialer{})
	preVote := protocol.NewVoteRequest()
	preVote.Topics = []protocol.VoteRequestTopicData{{Partitions: []protocol.VoteRequestPartitionData{{PreVote: true}}}}
	for _, c := range []struct {
		req     protocol.Request
		version int16
		want    error
	}{
		{protocol.NewFetchRequest(), 18, nil},
		{protocol.NewFetchRequest(), 15, nil},
		{preVote, 2, ErrUnsupportedVersion},
		{protocol.NewUnregisterControllerRequest(), 0, ErrUnsupportedVersion},
		{protocol.NewVoteRequest(), 2, nil},
	} {
		if err := w.call(c.req, c.version); !errors.Is(err, c.want) {
			t.Errorf("%T version %d: %v, want %v", c.req, c.version, err, c.want)
		}
	}
	if !slices.Equal(w.versions, []int16{17, 15, 1}) || w.server.conns != 1 {
		t.Errorf("the server saw versions %v on %d connections", w.versions, w.server.conns)
	}
}

func TestClientFollowsTheAddress(t *testing.T) {
	w := newNodeWorld(t, Dialer{})
	w.expectFetches(t, nil)
	w.a.Freeze()
	w.addr = ""
	w.expectFetches(t, ErrNoAddress)
	w.a, w.addr = w.NewNode("c"), "c:9092"
	w.listen(t)
	w.expectFetches(t, nil)
}

func TestSlowLookupOutlastsRequestTimeouts(t *testing.T) {
	w := newNodeWorld(t, Dialer{})
	w.SetNetworkFaults(sim.NetworkFaults{Lookup: 5 * time.Second})
	w.expectFetches(t, ErrTimeout, ErrTimeout, nil)
}

func TestLostAttemptDoesNotDelayTheNextRequest(t *testing.T) {
	w := newNodeWorld(t, Dialer{})
	w.Cut("b", "a")
	w.expectFetches(t, ErrTimeout, ErrTimeout)
	w.Heal("b", "a")
	w.expectFetches(t, nil)
}

func TestSetupTimeoutDoubles(t *testing.T) {
	w := newNodeWorld(t, Dialer{SetupTimeout: 200 * time.Millisecond, SetupTimeoutMax: time.Second})
	w.SetNetworkFaults(sim.NetworkFaults{Lookup: 900 * time.Millisecond})
	w.expectFetches(t, ErrTimeout, ErrTimeout, ErrTimeout, nil)
}

// A follower with fetch limits of 200 MiB gets responses above the 100 MiB that a request may have.
func TestLargeFetchResponse(t *testing.T) {
	w := newNodeWorld(t, Dialer{})
	w.records = make([]byte, 120_000_000)
	w.expectFetches(t, nil)
}
