package rpc

import (
	"encoding/binary"
	"slices"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/protocol"
)

// PushCorrelationID marks a Fetch response that belongs to no request. A Client's own ids are never negative.
const PushCorrelationID = -1

// Pusher is a Conn that can carry Fetch responses which no request has asked for.
type Pusher interface {
	Conn
	// BeginStream reports whether this is the first call on the connection, which carries at most one stream.
	BeginStream() bool
	// Push sends a response in the version of ctx, behind those of the requests in flight. The caller holds no lock.
	Push(ctx *Context, reply *FetchReply)
}

// Stream is the client's side of a stream of Fetch responses. It lasts as long as the connection on which
// it was opened, so it never misses a push or an update. Other requests can share that connection.
type Stream struct {
	client *Client
	pushes call // decodes and receives the pushes
}

// OpenStream accepts pushes on the established connection, and returns nil if there is none. onPush gets
// each push as the callback of SendLent gets a response, and at the end an error.
func (c *Client) OpenStream(version int16, onPush func(protocol.Response, *env.Buffer, error)) *Stream {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.session == nil || c.stream != nil {
		return nil
	}
	version, err := c.session.versions.Pick(protocol.KeyFetch, version)
	if err != nil {
		return nil
	}
	c.stream = &Stream{client: c, pushes: call{key: protocol.KeyFetch, version: version, correlationID: PushCorrelationID, done: onPush}}
	return c.stream
}

// Update sends a request that gets no response. It does nothing once the stream has ended. The caller must
// not change the request afterwards.
func (s *Stream) Update(req *protocol.FetchRequest) {
	c := s.client
	addr := c.peer.Address()
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stream != s {
		return
	}
	if addr != c.addr {
		c.failConnection(c.errMoved(addr))
		return
	}
	c.waiting = append(c.waiting, &call{req: req, version: s.pushes.version, isUpdate: true})
	if c.session.ready() && c.session != nil {
		c.sendWaiting()
	}
}

// Close closes the stream's connection. The stream and the requests in flight fail with err.
func (s *Stream) Close(err error) {
	c := s.client
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stream == s {
		c.failConnection(err)
	}
}

// failConnection replaces the connection. The lock is held.
func (c *Client) failConnection(err error) {
	for _, k := range c.drop() {
		c.failLater(k, err)
	}
	c.connect()
}

// endStream ends the stream of a connection that is being dropped, and adds it to the calls that fail. The
// lock is held.
func (c *Client) endStream(failed []*call) []*call {
	if c.stream == nil {
		return failed
	}
	c.waiting = slices.DeleteFunc(c.waiting, func(k *call) bool { return k.isUpdate })
	failed, c.stream = append(failed, &c.stream.pushes), nil
	return failed
}

// isPush reports whether a frame belongs to the stream. The lock is held.
func (c *Client) isPush(frame []byte) bool {
	return c.stream != nil && len(frame) >= 4 && int32(binary.BigEndian.Uint32(frame)) == PushCorrelationID
}
