package source

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// tlsAlert is the first two bytes of the alert with which a TLS listener refuses plain text.
const tlsAlert = 0x1503

// connection carries all requests to one address of the source, apart from those that fetch records.
type connection struct {
	c        *Cluster
	addr     string
	client   *rpc.Client // nil until there is something to send
	inFlight int
	silence  error // the timeout of an earlier request, with Options.SkipsSilent

	isIdentified bool // the source's cluster id has been seen at this address
	// mutedUntil is the monotonic time until which the broker does not read the connection (KIP-219).
	mutedUntil time.Duration
	fetchLimit
}

func (c *Cluster) connectionTo(addr string) *connection {
	if c.connections[addr] == nil {
		c.connections[addr] = &connection{c: c, addr: addr}
	}
	return c.connections[addr]
}

func (conn *connection) close() {
	if conn.client != nil {
		conn.client.Close()
	}
	conn.client = nil
}

func (conn *connection) closeIfIdle() {
	if conn.inFlight == 0 {
		conn.close()
	}
}

// builder makes a request for a broker that serves the given versions.
type builder = func(rpc.Versions) (protocol.Request, error)

// ask sends a request in the highest version up to limit that the broker serves.
func ask[R protocol.Response](c *Cluster, addr string, req protocol.Request, limit int16, done func(R, error)) {
	askBuilt(c, addr, func(rpc.Versions) (protocol.Request, error) { return req, nil }, limit, done)
}

// askBuilt is ask for a request that depends on the broker's versions. build may run more than once.
func askBuilt[R protocol.Response](c *Cluster, addr string, build builder, limit int16, done func(R, error)) {
	conn := c.connectionTo(addr)
	conn.identify(func(err error) {
		if err != nil {
			var none R
			done(none, err)
			return
		}
		send(conn, build, limit, done)
	})
}

// identify checks that an advertised address leads to the source. One such as localhost may lead to this cluster.
func (conn *connection) identify(done func(error)) {
	c := conn.c
	if conn.isIdentified || c.knownID == "" {
		done(nil)
		return
	}
	req := metadataRequest([]string{})
	send(conn, func(rpc.Versions) (protocol.Request, error) { return req, nil }, metadataVersion, func(resp *protocol.MetadataResponse, err error) {
		remedy := c.terms.cluster + "'s advertised.listeners must name addresses at which " + c.terms.connector + " it"
		switch {
		case err != nil && !slices.Contains(c.Bootstrap, conn.addr):
			err = fmt.Errorf("%w (if that broker is running: %s)", err, remedy)
		case err != nil:
		case resp.ClusterId == nil || *resp.ClusterId != c.knownID:
			err = fmt.Errorf("%s advertises a broker at %s, but another cluster responds there; %s", c.terms.cluster, conn.addr, remedy)
		default:
			conn.isIdentified = true
		}
		done(err)
	})
}

// send sends a request once the broker reads the connection again.
func send[R protocol.Response](conn *connection, build builder, limit int16, done func(R, error)) {
	c, mutedUntil := conn.c, conn.mutedUntil
	again := func() { send(conn, build, limit, done) }
	finish := func(resp protocol.Response, err error) {
		c.Queue.Post("source response", func() {
			conn.inFlight--
			conn.note(resp, err)
			// A broker that has muted the connection has not read the requests behind the throttled one.
			if conn.mutedUntil != mutedUntil && (errors.Is(err, rpc.ErrTimeout) || errors.Is(err, rpc.ErrDisconnected)) {
				again()
				return
			}
			if c.SkipsSilent && len(c.known) > 1 && errors.Is(err, rpc.ErrTimeout) {
				conn.silence = err
			}
			r, _ := resp.(R)
			done(r, conn.explain(err))
		})
	}
	switch wait := mutedUntil - c.Env.Monotonic(); {
	case c.closed:
		conn.inFlight++
		finish(nil, rpc.ErrClosed)
	case conn.silence != nil:
		conn.inFlight++
		finish(nil, conn.silence)
	case wait > 0:
		c.Queue.After(wait, "throttled by source", again)
	default:
		if conn.inFlight++; conn.client == nil {
			conn.client = c.Dial(conn.addr)
		}
		conn.client.SendBuilt(build, limit, c.Timeout(), finish)
	}
}

// note takes the outcome of a request.
func (conn *connection) note(resp protocol.Response, err error) {
	now := conn.c.Env.Monotonic()
	if err != nil {
		conn.noteFailure(now, err)
		return
	}
	if field := reflect.ValueOf(resp).Elem().FieldByName("ThrottleTimeMs"); field.IsValid() && field.Int() > 0 {
		conn.mutedUntil = now + throttleTime(field.Int())
	}
}

func (conn *connection) explain(err error) error {
	if err == nil {
		return nil
	}
	if frame, isBad := errors.AsType[*env.FrameError](err); isBad && frame.Size>>16 == tlsAlert {
		err = errors.New("it responds with TLS; set security.protocol to SSL or SASL_SSL")
	}
	if errors.Is(err, rpc.ErrUnsupportedVersion) {
		err = fmt.Errorf("%w, which a %s needs", err, conn.c.terms.reader)
	}
	return fmt.Errorf("%s %s: %w", conn.c.terms.broker, conn.addr, err)
}
