package fetcher

import (
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
	"github.com/ottla-io/ottla/internal/rpc"
)

// proxiedLeader is an idle leader that offers streams, behind a proxy that decides the fate of each update.
type proxiedLeader struct {
	testLeader
	onUpdate func(c env.Conn, version int16, u protocol.StreamUpdate)

	streams            int
	lastFetch, longest time.Duration // the time of the last Fetch, and the longest time between two
	now                func() time.Duration
}

const proxiedSession = 7

func (l *proxiedLeader) Message(c env.Conn, b *env.Buffer) {
	key, version := int16(b.B[0])<<8|int16(b.B[1]), int16(b.B[2])<<8|int16(b.B[3])
	if key != protocol.KeyFetch {
		l.testLeader.Message(c, b)
		return
	}
	defer b.Release()
	d, h, req := wire.NewDecoder(b.B), protocol.NewRequestHeader(), protocol.NewFetchRequest()
	if h.Decode(d, protocol.RequestHeaderVersion(key, version)) != nil || req.Decode(d, version) != nil {
		panic("invalid request")
	}
	if u, ok := req.StreamUpdate(); ok {
		if len(req.Topics) > 0 { // only the first update seeks
			l.streams++
		}
		l.onUpdate(c, version, u)
		return
	}
	l.lastFetch, l.longest = l.now(), max(l.longest, l.now()-l.lastFetch)
	resp := &protocol.FetchResponse{SessionId: proxiedSession}
	if req.CanStream() {
		resp.SetCanStream()
	}
	l.node.AfterFunc(time.Duration(req.MaxWaitMs)*time.Millisecond, func() { sendResponse(c, h.CorrelationId, version, resp) })
}

func sendResponse(c env.Conn, correlationID int32, version int16, resp *protocol.FetchResponse) {
	out, _ := (&protocol.ResponseHeader{CorrelationId: correlationID}).Encode(nil, protocol.ResponseHeaderVersion(protocol.KeyFetch, version))
	out, _ = resp.Encode(out, version)
	c.Send(env.Outgoing{Parts: []env.Part{{Bytes: out}}})
}

func passUpdate(c env.Conn, version int16, u protocol.StreamUpdate) {
	if push := (&protocol.FetchResponse{SessionId: proxiedSession}); u.Probe {
		push.SetStreamPush(protocol.StreamPush{}.Reset(0))
		sendResponse(c, rpc.PushCorrelationID, version, push)
	}
}

func closeOnUpdate(c env.Conn, _ int16, _ protocol.StreamUpdate) { c.Close() }

func behindProxy(t *testing.T, onUpdate func(env.Conn, int16, protocol.StreamUpdate)) (*world, *proxiedLeader) {
	w := newWorld(t)
	l := &proxiedLeader{onUpdate: onUpdate, now: w.sim.Now, lastFetch: w.sim.Now()}
	l.node = w.sim.NewNode("n2")
	_, err := l.node.Net().Listen(":9092", env.ListenOptions{MaxMessage: 1 << 20}, func(env.Conn) env.Handler { return l })
	w.must(err)
	w.follow(metadata.RegisterBrokerRecordBrokerEndpoint{Name: "PLAINTEXT", Host: "n2", Port: 9092})
	return w, l
}

func (w *world) fallbackWarnings() int {
	return strings.Count(w.trace.String(), "set ottla.replica.streaming.enable=false")
}

func TestAFollowerFallsBackToFetchBehindAProxy(t *testing.T) {
	for name, c := range map[string]struct {
		onUpdate     func(env.Conn, int16, protocol.StreamUpdate)
		longestPause time.Duration
	}{
		"that closes the connection": {closeOnUpdate, 900 * time.Millisecond},
		"that drops the pushes":      {func(env.Conn, int16, protocol.StreamUpdate) {}, 4500 * time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			w, l := behindProxy(t, c.onUpdate)
			// Three streams at first, and one each after 1, 2 and 4 more minutes.
			if w.sim.RunFor(10 * time.Minute); l.streams != 6 || l.longest > c.longestPause || w.fallbackWarnings() != 1 {
				t.Errorf("%d streams, up to %s between two Fetch requests, and %d warnings", l.streams, l.longest, w.fallbackWarnings())
			}
			l.onUpdate = passUpdate
			if w.sim.RunFor(10 * time.Minute); l.streams != 7 || strings.Count(w.trace.String(), "Streaming from the leader again") != 1 {
				t.Errorf("without the proxy, the follower does not stay with its seventh stream, or does not say so; it has had %d", l.streams)
			}
		})
	}
}

func TestOccasionalResetsCauseNoFallback(t *testing.T) {
	w, l := behindProxy(t, passUpdate)
	for range 5 {
		w.sim.RunFor(5 * time.Second)
		w.sim.Reset("n1", "n2")
	}
	if w.sim.RunFor(time.Second); l.streams != 6 || w.fallbackWarnings() != 0 {
		t.Errorf("after five resets, the follower has had %d streams and %d warnings", l.streams, w.fallbackWarnings())
	}
}
