package inject

import (
	"context"
	"encoding/binary"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/process"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
)

// conn applies the rules to one connection of a broker.
//
// The broker gets one request for each of the client's, so it keeps the responses in order. For an
// error, conn removes the failing topics from the request and adds them to the response.
type conn struct {
	rules     *Rules
	socket    process.Socket
	topicName func(uuid.UUID) string
	closed    <-chan struct{}
	setClosed func()
	unwritten sync.WaitGroup // the responses in the socket's queue

	// Only the goroutine that reads the connection uses these fields.
	isExempt bool         // the peer is a node, or ottlatest itself
	isDoomed bool         // a response will be lost, and later requests with it
	session  fetchSession // of the latest Fetch

	mu       sync.Mutex
	edits    map[int32]edit // by correlation id
	outgoing []env.Outgoing // the first one is being written
}

// edit returns the frame to send in place of a response. It may block. If it returns false, the
// connection is closed instead.
type edit func(response env.Outgoing) (env.Outgoing, bool)

// Intercept returns the interceptor of a broker's connection. topicName resolves topic ids.
func (s *Rules) Intercept(socket process.Socket, topicName func(uuid.UUID) string) process.Interceptor {
	ctx, cancel := context.WithCancel(context.Background())
	return &conn{rules: s, socket: socket, topicName: topicName, closed: ctx.Done(), setClosed: cancel}
}

func (c *conn) Close() {
	c.setClosed()
	c.socket.Close()
}

func (c *conn) Request(frame *env.Buffer, deliver func(*env.Buffer)) {
	if c.isDoomed {
		frame.Release()
		return
	}
	req := c.decodeIfNeeded(frame.B)
	switch body := req.body.(type) {
	case nil:
	case *protocol.ApiVersionsRequest:
		_, c.isExempt = body.Lineage()
	case *protocol.FetchRequest:
		c.watchFetch(req, body)
	default:
		c.interceptWrite(req, frame, deliver)
		return
	}
	deliver(frame)
}

// decodeIfNeeded returns a request without a body for a frame that passes unseen.
func (c *conn) decodeIfNeeded(frame []byte) request {
	if c.isExempt || len(frame) < 2 {
		return request{}
	}
	key := int16(binary.BigEndian.Uint16(frame))
	if key != protocol.KeyApiVersions && key != protocol.KeyFetch && !c.rules.anyActiveFor(key) {
		return request{}
	}
	return decodeRequest(key, frame)
}

// name returns the name of a topic, which the later versions of an API give only by id.
func (c *conn) name(name string, id uuid.UUID) string {
	if name != "" {
		return name
	}
	return c.topicName(id)
}

// delay waits for the longest delay of the rules. It returns false if the connection closes first.
func (c *conn) delay(rules matches, atLeast time.Duration) bool {
	began := time.Now()
	for _, r := range rules {
		remaining := max(r.Delay, atLeast) - time.Since(began)
		if remaining <= 0 {
			continue // in a bubble, a timer that is already due can crash the race detector
		}
		select {
		case <-time.After(remaining):
		case <-r.removed:
		case <-c.closed:
			return false
		}
	}
	return true
}

func (c *conn) onResponse(req request, e edit) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.edits == nil {
		c.edits = map[int32]edit{}
	}
	c.edits[req.header.CorrelationId] = e
}

// Send passes responses straight on until the connection has its first edit. From then on a
// goroutine writes them, because the broker holds locks here.
func (c *conn) Send(o env.Outgoing) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.edits == nil {
		c.send(o)
		return
	}
	c.outgoing = append(c.outgoing, o)
	if len(c.outgoing) == 1 {
		go c.writeAll()
	}
}

func (c *conn) writeAll() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for len(c.outgoing) > 0 {
		o := c.outgoing[0]
		id := correlationID(o)
		e := c.edits[id]
		delete(c.edits, id)
		c.mu.Unlock()
		c.write(o, e)
		c.mu.Lock()
		c.outgoing = c.outgoing[1:]
	}
}

func (c *conn) write(o env.Outgoing, e edit) {
	if e != nil {
		edited, ok := e(o)
		if !ok {
			c.unwritten.Wait() // the earlier responses are not lost
			c.Close()          // the socket then drops the frame and calls its Done
		}
		o.Parts = edited.Parts
	}
	c.send(o)
}

func (c *conn) send(o env.Outgoing) {
	c.unwritten.Add(1)
	c.socket.Send(env.Outgoing{Parts: o.Parts, Done: func() {
		c.unwritten.Done()
		if o.Done != nil {
			o.Done()
		}
	}})
}
