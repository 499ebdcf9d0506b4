package inspect

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/node"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

const (
	// Timeout is how long a node has to respond to a query.
	Timeout = time.Second
	// PageSize bounds the entries of a listing.
	PageSize = 50

	// maxRunning bounds the evaluations of one query on a node. Each query has its own slots, so a
	// hanging disk blocks only those that read it.
	maxRunning = 2
)

// Inspector evaluates queries on one node and sends them to the others.
type Inspector struct {
	n     *node.Node
	slots map[string]chan struct{} // by query
	tails tails

	sampler   sampler
	inquiries inquiries

	mu     sync.Mutex
	peers  map[peerKey]*peer
	closed bool
}

// Attach makes a node respond to the queries of other nodes.
func Attach(n *node.Node) *Inspector {
	i := &Inspector{n: n, slots: map[string]chan struct{}{}, peers: map[peerKey]*peer{}}
	for name := range handlers {
		i.slots[name] = make(chan struct{}, maxRunning)
	}
	i.slots[searchStep.name] = make(chan struct{}, 1) // all searches together get one CPU
	i.slots[lateStep.name] = i.slots[searchStep.name]
	i.sampler.start(i)
	n.Server().OnInspect(i.serve)
	n.Server().OnReport(i.serveReport)
	return i
}

// Node returns the local node.
func (i *Inspector) Node() *node.Node { return i.n }

// Query is a question with an argument A and a result R. Both travel as JSON, so nodes of different
// releases ignore the fields that they do not know.
type Query[A, R any] struct {
	name    string
	run     func(*Inspector, context.Context, A) (R, error)
	lane    string // see peerKey
	timeout time.Duration
}

// onOwnConnection keeps a slow query from delaying the responses to others.
func (q Query[A, R]) onOwnConnection() Query[A, R] {
	q.lane = q.name
	return q
}

type request struct {
	Query string
	Arg   json.RawMessage
}

type response struct {
	Error  string
	Result json.RawMessage
}

// unknownQuery is the Error with which every release responds to a query that it lacks.
const unknownQuery = "unknown query"

// handlers has the queries by name.
var handlers = map[string]func(context.Context, *Inspector, []byte) ([]byte, error){}

func define[A, R any](name string, run func(*Inspector, context.Context, A) (R, error)) Query[A, R] {
	return within(Timeout, Query[A, R]{name: name, run: run})
}

// within registers a query with the time that the nodes have to respond to it.
func within[A, R any](timeout time.Duration, q Query[A, R]) Query[A, R] {
	q.timeout = timeout
	handlers[q.name] = func(ctx context.Context, i *Inspector, encoded []byte) ([]byte, error) {
		var arg A
		if err := json.Unmarshal(encoded, &arg); err != nil {
			return nil, err
		}
		result, err := q.local(ctx, i, arg)
		if err != nil {
			return nil, err
		}
		return json.Marshal(result)
	}
	return q
}

// defineOnBroker is define for a query that needs the broker role.
func defineOnBroker[A, R any](name string, run func(*Inspector, context.Context, A) (R, error)) Query[A, R] {
	return define(name, func(i *Inspector, ctx context.Context, arg A) (none R, _ error) {
		if i.n.Broker() == nil {
			return none, errors.New("not a broker")
		}
		return run(i, ctx, arg)
	})
}

// Ask evaluates the query on a node.
func (q Query[A, R]) Ask(ctx context.Context, i *Inspector, node int32, arg A) (result R, err error) {
	if node == i.n.ID() {
		return q.local(ctx, i, arg)
	}
	encoded, err := json.Marshal(arg)
	if err != nil {
		return result, err
	}
	encoded, _ = json.Marshal(request{q.name, encoded}) // its parts are valid JSON
	resp, err := i.sendOn(ctx, node, q.lane, &protocol.InspectRequest{Query: encoded}, 0, q.timeout)
	if err != nil {
		return result, err
	}
	if encoded, err = unwrap(resp.(*protocol.InspectResponse)); err == nil {
		err = json.Unmarshal(encoded, &result)
	}
	return result, err
}

func unwrap(resp *protocol.InspectResponse) ([]byte, error) {
	if err := kerr.FromCode(resp.ErrorCode); err != nil {
		return nil, err
	}
	var r response
	if err := json.Unmarshal(resp.ResponseData, &r); err != nil {
		return nil, err
	}
	if r.Error == unknownQuery {
		return nil, ErrUnsupported
	}
	if r.Error != "" {
		return nil, errors.New(r.Error)
	}
	return r.Result, nil
}

// Reply is the result of a query on one node, or why there is none.
type Reply[R any] struct {
	Node  int32
	Value R
	Err   error
}

// AskAll evaluates the query on several nodes at once. The replies are in the order of the nodes.
func (q Query[A, R]) AskAll(ctx context.Context, i *Inspector, nodes []int32, arg A) []Reply[R] {
	replies := make([]Reply[R], len(nodes))
	var all sync.WaitGroup
	for k, id := range nodes {
		all.Go(func() {
			value, err := q.Ask(ctx, i, id, arg)
			replies[k] = Reply[R]{id, value, err}
		})
	}
	all.Wait()
	return replies
}

var errBusy = errors.New("no response in time")

// local evaluates on another goroutine, which may outlive the call if a disk hangs.
func (q Query[A, R]) local(ctx context.Context, i *Inspector, arg A) (none R, _ error) {
	ctx, cancel := context.WithTimeout(ctx, q.timeout*9/10) // before the caller gives the connection up
	defer cancel()
	select {
	case i.slots[q.name] <- struct{}{}:
	case <-ctx.Done():
		return none, errBusy
	}
	r, err := Await(ctx, func(done func(Reply[R])) {
		go func() {
			var r Reply[R]
			defer func() {
				if reason := recover(); reason != nil { // a failed read is no reason to stop the node
					i.n.Env().Logger().Error("Inspection failed", "query", q.name, "reason", reason)
					r.Err = fmt.Errorf("internal error: %v", reason)
				}
				<-i.slots[q.name]
				done(r)
			}()
			r.Value, r.Err = q.run(i, ctx, arg)
		}()
	})
	if err != nil {
		return none, err
	}
	return r.Value, r.Err
}

// maxQueryBytes leaves room for a scan of 5,000 partitions.
const maxQueryBytes = 2 << 20

// serve implements server.Inspector.
func (i *Inspector) serve(query []byte, respond func([]byte)) {
	finish := func(result []byte, err error) {
		r := response{Result: result}
		if err != nil {
			r.Error = err.Error()
		}
		encoded, _ := json.Marshal(r) // its parts are valid JSON
		respond(encoded)
	}
	var req request
	if len(query) > maxQueryBytes || json.Unmarshal(query, &req) != nil || handlers[req.Query] == nil {
		finish(nil, errors.New(unknownQuery))
		return
	}
	go func() { finish(handlers[req.Query](context.Background(), i, req.Arg)) }()
}

// Await turns a call with a callback into one that blocks until the callback or the end of ctx.
func Await[T any](ctx context.Context, call func(done func(T))) (none T, _ error) {
	result := make(chan T, 1)
	call(func(v T) { result <- v })
	select {
	case v := <-result:
		return v, nil
	case <-ctx.Done():
		return none, errBusy
	}
}

// handle calls one of the node's own request handlers.
func handle[Q, P any](ctx context.Context, handler func(*rpc.Context, *Q, func(*P)), version int16, req *Q) (*P, error) {
	return Await(ctx, func(done func(*P)) { handler(&rpc.Context{APIVersion: version}, req, done) })
}

// Viewer is the user of a console. Address is host:port.
type Viewer struct{ Principal, Address string }

// Context returns the request context in which this node's ACLs decide about a viewer.
func (i *Inspector) Context(v Viewer) *rpc.Context {
	ctx := &rpc.Context{APIKey: protocol.KeyInspect, Principal: v.Principal, RemoteAddr: v.Address}
	if a := i.n.Authorizer(); a != nil {
		ctx.Authorizer = a
	}
	return ctx
}
