package sources

import (
	"crypto/tls"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
)

// traits say how a proxy differs from its broker.
type traits struct {
	// maxVersions lowers the versions of APIs, and removes those with -1.
	maxVersions map[int16]int16
	// maxConnections makes the proxy close further connections, as max.connections.per.ip does.
	maxConnections int32
	// advertisedPort replaces the proxy's own in Metadata.
	advertisedPort int32
	tls            *tls.Config
	// closes selects the requests at which the proxy closes the connection.
	closes func(req protocol.Request) bool
	// intercept may respond in the broker's place, and rewrite may change the broker's response.
	intercept func(req protocol.Request) protocol.Response
	rewrite   func(req protocol.Request, resp protocol.Response)
}

// proxy stands before a cluster of one broker.
type proxy struct {
	traits
	broker      string
	listener    net.Listener
	connections atomic.Int32
}

// startProxy returns the proxy's address.
func startProxy(t *testing.T, broker string, with traits) string {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	must(t, err)
	if with.tls != nil {
		listener = tls.NewListener(listener, with.tls)
	}
	p := &proxy{traits: with, broker: broker, listener: listener}
	t.Cleanup(func() { _ = listener.Close() })
	go func() {
		for {
			client, err := listener.Accept()
			if err != nil {
				return
			}
			go p.serve(client)
		}
	}()
	return listener.Addr().String()
}

func (p *proxy) serve(client net.Conn) {
	defer client.Close()
	defer p.connections.Add(-1)
	if n := p.connections.Add(1); p.maxConnections > 0 && n > p.maxConnections {
		return
	}
	broker, err := net.Dial("tcp", p.broker)
	if err != nil {
		return
	}
	// A client that hangs up frees its place at once, even while the broker holds its request.
	requests := make(chan []byte, 100)
	var reader sync.WaitGroup
	reader.Go(func() {
		defer broker.Close()
		defer close(requests)
		for frame, err := readFrame(client); err == nil; frame, err = readFrame(client) {
			requests <- frame
		}
	})
	for frame := range requests {
		if p.forward(frame, client, broker) != nil {
			_ = client.Close()
		}
	}
	reader.Wait()
}

func readFrame(r io.Reader) ([]byte, error) {
	var size uint32
	if err := binary.Read(r, binary.BigEndian, &size); err != nil {
		return nil, err
	}
	frame := make([]byte, size)
	_, err := io.ReadFull(r, frame)
	return frame, err
}

func writeFrame(w io.Writer, frame []byte) error {
	_, err := w.Write(append(binary.BigEndian.AppendUint32(nil, uint32(len(frame))), frame...))
	return err
}

// forward handles one request.
func (p *proxy) forward(frame []byte, client, broker net.Conn) error {
	key, version := int16(binary.BigEndian.Uint16(frame)), int16(binary.BigEndian.Uint16(frame[2:]))
	req := protocol.NewRequest(key)
	if highest, isLowered := p.maxVersions[key]; req == nil || isLowered && version > highest {
		return errors.New("the request is not served")
	}
	var header protocol.RequestHeader
	d := wire.NewDecoder(frame)
	if err := errors.Join(header.Decode(d, protocol.RequestHeaderVersion(key, version)), req.Decode(d, version)); err != nil {
		return err
	}
	if p.closes != nil && p.closes(req) {
		return errors.New("the request is refused")
	}
	var resp protocol.Response
	if p.intercept != nil {
		resp = p.intercept(req)
	}
	if resp == nil {
		err := writeFrame(broker, frame)
		if err == nil {
			frame, err = readFrame(broker)
		}
		if err != nil {
			return err
		}
		d, resp = wire.NewDecoder(frame), protocol.NewResponse(key)
		if err := errors.Join(new(protocol.ResponseHeader).Decode(d, protocol.ResponseHeaderVersion(key, version)), resp.Decode(d, version)); err != nil {
			return err
		}
		p.adapt(req, resp)
	}
	frame, err := (&protocol.ResponseHeader{CorrelationId: header.CorrelationId}).Encode(nil, protocol.ResponseHeaderVersion(key, version))
	if err == nil {
		frame, err = resp.Encode(frame, version)
	}
	if err != nil {
		return err
	}
	return writeFrame(client, frame)
}

func (p *proxy) adapt(req protocol.Request, resp protocol.Response) {
	port := int32(p.listener.Addr().(*net.TCPAddr).Port)
	if p.advertisedPort != 0 {
		port = p.advertisedPort
	}
	switch r := resp.(type) {
	case *protocol.MetadataResponse:
		for i := range r.Brokers {
			r.Brokers[i].Host, r.Brokers[i].Port = "127.0.0.1", port
		}
	case *protocol.ApiVersionsResponse:
		for i, api := range r.ApiKeys {
			if highest, isLowered := p.maxVersions[api.ApiKey]; isLowered {
				r.ApiKeys[i].MaxVersion = highest
			}
		}
		r.ApiKeys = slices.DeleteFunc(r.ApiKeys, func(api protocol.ApiVersionsResponseApiVersion) bool { return api.MaxVersion < 0 })
	}
	if p.rewrite != nil {
		p.rewrite(req, resp)
	}
}
