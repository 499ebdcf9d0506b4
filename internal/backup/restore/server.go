package restore

import (
	"crypto/subtle"
	"crypto/tls"
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/backup/archive"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/task"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/protocol/wire"
)

const (
	user = "restore"
	// A connection may send small requests until it has logged in.
	maxLoginBytes, maxRequestBytes = 4 << 10, 16 << 20
)

// served lists the APIs of the server, with the versions that a mirror uses.
var served = []protocol.ApiVersionsResponseApiVersion{
	{ApiKey: protocol.KeyApiVersions, MinVersion: 0, MaxVersion: 4},
	{ApiKey: protocol.KeySaslHandshake, MinVersion: 1, MaxVersion: 1},
	{ApiKey: protocol.KeySaslAuthenticate, MinVersion: 0, MaxVersion: 2},
	{ApiKey: protocol.KeyMetadata, MinVersion: 12, MaxVersion: 12},
	{ApiKey: protocol.KeyDescribeConfigs, MinVersion: 4, MaxVersion: 4},
	{ApiKey: protocol.KeyListConfigResources, MinVersion: 1, MaxVersion: 1},
	{ApiKey: protocol.KeyListOffsets, MinVersion: 6, MaxVersion: 6},
	{ApiKey: protocol.KeyFetch, MinVersion: 12, MaxVersion: 13},
	{ApiKey: protocol.KeyListGroups, MinVersion: 4, MaxVersion: 5},
	{ApiKey: protocol.KeyOffsetFetch, MinVersion: 8, MaxVersion: 8},
	{ApiKey: protocol.KeyDescribeShareGroupOffsets, MinVersion: 0, MaxVersion: 1},
}

// server is a plan as a cluster of one broker, which never changes. It runs on the task's queue.
type server struct {
	*Plan
	task     *task.Task
	address  config.HostPort
	password string
	listener env.Listener
	conns    []env.Conn
	reader   *reader
}

// listen opens the port. Only a client that knows the password of this process gets a response with data.
func listen(a *archive.Archive, p *Plan, o *Options) (_ *server, err error) {
	var secret [24]byte
	a.Task.Env.Rand().Read(secret[:])
	s := &server{Plan: p, task: a.Task, password: fmt.Sprintf("%x", secret), reader: newReader(a, p, o.AcceptDamage)}
	var certificate *tls.Config
	if o.TLS != nil {
		certificate = o.TLS.Server
	}
	s.listener, err = a.Task.Env.Net().Listen(o.Listen, env.ListenOptions{MaxMessage: maxLoginBytes, TLS: certificate}, func(c env.Conn) env.Handler {
		s.task.Post(func() { s.conns = append(s.conns, c) })
		return &connection{server: s}
	})
	if err != nil {
		return nil, fmt.Errorf("cannot listen on %s; choose another address with --listen: %w", o.Listen, err)
	}
	if s.address = o.Advertise; s.address.Port == 0 {
		bound, err := config.ParseHostPort(s.listener.Addr())
		s.address.Port = bound.Port
		return s, err
	}
	return s, nil
}

func (s *server) close() {
	_ = s.listener.Close() // nothing depends on it
	for _, c := range s.conns {
		c.Close()
	}
}

// connection handles one request at a time.
type connection struct {
	*server
	isLoggedIn bool
}

func (*connection) Opened(env.Conn) {}

func (c *connection) Closed(conn env.Conn, _ error) {
	c.task.Post(func() { c.conns = slices.DeleteFunc(c.conns, func(other env.Conn) bool { return other == conn }) })
}

func (c *connection) Message(conn env.Conn, b *env.Buffer) {
	conn.Pause()
	c.task.Post(func() {
		defer b.Release()
		header, req := decode(b.B)
		if req == nil {
			conn.Close()
			return
		}
		c.handle(conn, req, func(r response) {
			parts, err := r.encode(header)
			if err != nil {
				r.release()
				conn.Close()
				return
			}
			conn.Send(env.Outgoing{Parts: parts, Done: r.release})
			conn.Resume()
		})
	})
}

// decode returns a nil request for one that is malformed or not served.
func decode(frame []byte) (*protocol.RequestHeader, protocol.Request) {
	peek := wire.NewDecoder(frame)
	key, version := peek.Int16(), peek.Int16()
	isServed := slices.ContainsFunc(served, func(api protocol.ApiVersionsResponseApiVersion) bool {
		return api.ApiKey == key && api.MinVersion <= version && version <= api.MaxVersion
	})
	if !isServed || peek.Failed() {
		return nil, nil
	}
	d, header, req := wire.NewDecoder(frame), protocol.NewRequestHeader(), protocol.NewRequest(key)
	if header.Decode(d, protocol.RequestHeaderVersion(key, version)) != nil || req.Decode(d, version) != nil {
		return nil, nil
	}
	return header, req
}

// handle calls send with the response, or closes the connection.
func (c *connection) handle(conn env.Conn, req protocol.Request, send func(response)) {
	respond := func(body protocol.Response) { send(response{body: body}) }
	switch req := req.(type) {
	case *protocol.ApiVersionsRequest:
		respond(&protocol.ApiVersionsResponse{ApiKeys: served, FinalizedFeaturesEpoch: -1})
		return
	case *protocol.SaslHandshakeRequest:
		resp := &protocol.SaslHandshakeResponse{Mechanisms: []string{"PLAIN"}}
		if req.Mechanism != "PLAIN" {
			resp.ErrorCode = kerr.UnsupportedSaslMechanism.Code
		}
		respond(resp)
		return
	case *protocol.SaslAuthenticateRequest:
		if c.isLoggedIn = subtle.ConstantTimeCompare(req.AuthBytes, []byte("\x00"+user+"\x00"+c.password)) == 1; c.isLoggedIn {
			conn.SetMaxMessage(maxRequestBytes)
			respond(&protocol.SaslAuthenticateResponse{AuthBytes: []byte{}})
			return
		}
	}
	if !c.isLoggedIn {
		conn.Close()
		return
	}
	switch req := req.(type) {
	case *protocol.FetchRequest:
		c.reader.fetch(req, send) // fetch.go
	case *protocol.MetadataRequest:
		respond(c.metadata(req)) // describe.go
	case *protocol.DescribeConfigsRequest:
		respond(c.describeConfigs(req))
	case *protocol.ListConfigResourcesRequest:
		respond(c.listGroupsWithSettings())
	case *protocol.ListOffsetsRequest:
		respond(c.listOffsets(req))
	case *protocol.ListGroupsRequest:
		respond(c.listGroups())
	case *protocol.OffsetFetchRequest:
		respond(c.offsetFetch(req))
	case *protocol.DescribeShareGroupOffsetsRequest:
		respond(c.startOffsets(req))
	}
}
