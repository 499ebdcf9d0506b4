package channel

import (
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/rpc"
)

// closingController accepts each CreateTopics, but first closes some connections at a request of one API.
type closingController struct {
	t        *testing.T
	closesAt int16
	closes   int
	code     int16 // of each topic
}

func (*closingController) Opened(env.Conn)        {}
func (*closingController) Closed(env.Conn, error) {}

func (s *closingController) must(b []byte, err error) []byte {
	if err != nil {
		s.t.Fatal(err)
	}
	return b
}

func (s *closingController) Message(c env.Conn, frame *env.Buffer) {
	defer frame.Release()
	d := wire.NewDecoder(frame.B)
	key := d.Int16()
	version := d.Int16()
	header := protocol.ResponseHeader{CorrelationId: d.Int32()}
	if key == s.closesAt && s.closes > 0 {
		s.closes--
		c.Close()
		return
	}
	var resp protocol.Response = &protocol.ApiVersionsResponse{ApiKeys: []protocol.ApiVersionsResponseApiVersion{
		{ApiKey: protocol.KeyApiVersions}, {ApiKey: protocol.KeyEnvelope}, {ApiKey: protocol.KeyCreateTopics, MaxVersion: 7},
	}}
	if key == protocol.KeyEnvelope {
		inner := protocol.CreateTopicsResponse{Topics: []protocol.CreateTopicsResponseCreatableTopicResult{{ErrorCode: s.code}}}
		resp = &protocol.EnvelopeResponse{ResponseData: s.must(inner.Encode(s.must(header.Encode(nil, 1)), 7))}
	}
	b := s.must(header.Encode(nil, protocol.ResponseHeaderVersion(key, version)))
	c.Send(env.Outgoing{Parts: []env.Part{{Bytes: s.must(resp.Encode(b, version))}}})
}

func TestAChangeThatBreaksTheConnectionHoldsUpNoOther(t *testing.T) {
	for name, c := range map[string]struct {
		topics   []string
		closesAt int16
		closes   int
		wantErr  error // of the first change; the last one must succeed
	}{
		"too large for the controller": {[]string{strings.Repeat("x", 2000), "b"}, protocol.KeyEnvelope, 0, rpc.ErrDisconnected},
		"a few breaks":                 {[]string{"a", "b"}, protocol.KeyEnvelope, 19, nil},
		"nobody waits behind it":       {[]string{"a"}, protocol.KeyEnvelope, 30, nil},
		"handshakes fail":              {[]string{"a", "b"}, protocol.KeyApiVersions, 30, nil},
	} {
		w := sim.NewWorld(1, sim.Options{})
		controller := &closingController{t: t, closesAt: c.closesAt, closes: c.closes}
		_, err := w.NewNode("n2").Net().Listen(":9093", env.ListenOptions{MaxMessage: 1000}, func(env.Conn) env.Handler { return controller })
		if err != nil {
			t.Fatal(err)
		}
		m := New(w.NewNode("n1"), "channel", Options{NodeID: 1, Timeout: 10 * time.Minute, Address: func(int32) string { return "n2:9093" }})
		m.HandleLeaderChange(raft.LeaderAndEpoch{LeaderID: 2, Epoch: 1})
		var results []error
		for _, topic := range c.topics {
			req := &protocol.CreateTopicsRequest{Topics: []protocol.CreateTopicsRequestCreatableTopic{{Name: topic}}}
			m.Forward(&rpc.Context{APIVersion: 7}, req, func(_ protocol.Response, _ int64, err error) { results = append(results, err) })
		}
		w.RunFor(5 * time.Minute)
		if len(results) != len(c.topics) || !errors.Is(results[0], c.wantErr) || results[len(results)-1] != nil {
			t.Errorf("%s: the results are %v", name, results)
		}
	}
}
