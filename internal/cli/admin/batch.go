package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

const (
	// maxInFlight is how many batches may wait for one node's responses at the same time.
	maxInFlight = 512
	// silentFor is how long the client remembers that a node was silent. Until then, requests for that node fail at once.
	silentFor = time.Minute
)

// Result is the value or the error of one item.
type Result[V any] struct {
	Value V
	Err   error
}

// Results has a Result for each item of a batch.
type Results[K comparable, V any] map[K]Result[V]

// Set stores an item's result.
func (r Results[K, V]) Set(key K, value V, err error) { r[key] = Result[V]{value, err} }

// Get returns an item's result.
func (r Results[K, V]) Get(key K) (V, error) { return r[key].Value, r[key].Err }

// Done is the value of a change that returns nothing.
type Done struct{}

var errLeftOut = errors.New("the broker left it out of its response")

// Each sends items in batches to the nodes of a route, all in parallel, and returns a result for every item. If an
// item moves, as a partition does when its leader changes, Each finds the new node and sends the item again.
//
// The function send makes the request for one batch. It runs on many goroutines, and gets its keys in the given
// order. It stores their results in out, and its own error becomes the result of each key that it has not stored.
func Each[K comparable, V any](ctx context.Context, route Route[K], keys []K, send func(n Node, keys []K, out Results[K, V]) error) Results[K, V] {
	a := route.client
	results := make(Results[K, V], len(keys))
	var pending []K
	for _, key := range keys {
		if _, isRepeated := results[key]; !isRepeated {
			results[key] = Result[V]{}
			pending = append(pending, key)
		}
	}
	var retrying time.Time
	for tries := 0; len(pending) > 0; tries++ {
		owners := route.locate(ctx, pending, tries > 0)
		round := sendAll(owners, pending, route.size, send)
		if tries == 0 {
			retrying = time.Now()
		}
		var again []K
		for _, key := range pending {
			value, err := round.Get(key)
			results.Set(key, value, keepUnknown(results[key].Err, err))
			if err != nil && time.Since(retrying) < a.patienceWith(err, owners[key], route.moved) {
				again = append(again, key)
			}
		}
		pending = again
		if len(pending) == 0 || !Pause(ctx, tries) {
			break
		}
		a.tellAfter(retrying, fmt.Sprintf("Waiting for %s %s: %v", route.owner, itemName(pending[0]), round[pending[0]].Err))
	}
	return results
}

// One is Each for one item.
func One[K comparable, V any](ctx context.Context, route Route[K], key K, send func(n Node) (V, error)) (V, error) {
	return Singly(ctx, route, []K{key}, func(n Node, _ K) (V, error) { return send(n) }).Get(key)
}

// Singly is Each for a request that takes one item.
func Singly[K comparable, V any](ctx context.Context, route Route[K], keys []K, send func(n Node, key K) (V, error)) Results[K, V] {
	route.size = 1
	return Each(ctx, route, keys, func(n Node, keys []K, out Results[K, V]) error {
		value, err := send(n, keys[0])
		out.Set(keys[0], value, err)
		return nil
	})
}

// sendAll sends each key once to its owner, in batches of the given size, and waits for all responses.
func sendAll[K comparable, V any](owners Results[K, Node], keys []K, size int, send func(Node, []K, Results[K, V]) error) Results[K, V] {
	round, byNode := make(Results[K, V], len(keys)), map[Node][]K{}
	for _, key := range keys {
		if n, err := owners.Get(key); err != nil {
			round[key] = Result[V]{Err: err}
		} else {
			byNode[n] = append(byNode[n], key)
		}
	}
	var mu sync.Mutex
	var sending sync.WaitGroup
	for n, keys := range byNode {
		slots := make(chan struct{}, maxInFlight)
		for batch := range slices.Chunk(keys, size) {
			sending.Go(func() {
				out := make(Results[K, V], len(batch))
				slots <- struct{}{}
				err := send(n, batch, out)
				<-slots
				mu.Lock()
				defer mu.Unlock()
				for _, key := range batch {
					result, isSet := out[key]
					if !isSet {
						result.Err = cmp.Or(err, errLeftOut)
					}
					round[key] = result
				}
			})
		}
	}
	sending.Wait()
	return round
}

// patienceWith returns how long Each retries an item that fails with err.
func (a *Client) patienceWith(err error, owner Result[Node], moved []error) time.Duration {
	switch {
	case errors.Is(owner.Err, kerr.LeaderNotAvailable): // the controller has found no leader, so none is on its way
		return min(quiet, a.Timeout)
	case errors.Is(owner.Err, kerr.CoordinatorNotAvailable): // its topic may just be being created
		return a.FailoverWait()
	case owner.Value.Address == "", errors.As(err, new(givenUp)): // Ask or Node.Request has done the waiting
		return 0
	case mayRetry(err), slices.ContainsFunc(moved, func(target error) bool { return errors.Is(err, target) }):
		return a.patience()
	}
	return 0
}

// Node is the destination of a batch. A Node without an address stands for any node of the cluster.
type Node struct {
	ID      int32
	Address string
	client  *Client
}

// nodeOutage records since when all requests to one node have failed, and the latest failure.
type nodeOutage struct {
	since, latest time.Time
	err           NodeError
}

// givenUp marks a failure that Each must not retry: the node has failed for longer than a failover takes.
type givenUp struct{ error }

func (g givenUp) Unwrap() error { return g.error }

// Request implements kmsg.Requestor with one attempt. A silent node gets FailoverWait once, for all requests of the
// client together, so a command with ten steps does not wait ten times.
func (n Node) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	a := n.client
	if n.Address == "" {
		return a.Request(ctx, req)
	}
	began := time.Now()
	a.mu.Lock()
	outage := a.outages[n.Address]
	a.mu.Unlock()
	if outage == nil || time.Since(outage.latest) > silentFor {
		outage = &nodeOutage{since: began}
	}
	left := a.FailoverWait() - began.Sub(outage.since)
	if left <= 0 && outage.err.Cause == Silent {
		return nil, n.giveUp(&outage.err)
	}
	resp, err := a.send(ctx, n.Address, req, a.FirstByteWait(max(left, quiet)), a.patience())
	failure, hasFailed := errors.AsType[*NodeError](err)
	a.mu.Lock()
	defer a.mu.Unlock()
	switch {
	case !hasFailed:
		delete(a.outages, n.Address)
		return resp, err
	case ctx.Err() != nil:
		return nil, err
	case failure.Cause == Silent && failure.Sent && failure.api.viaController: // the controller may be at fault, so this is no outage of the node
		return nil, givenUp{err}
	}
	next := &nodeOutage{outage.since, time.Now(), *failure}
	next.err.Sent = failure.Sent && !OutcomeUnknown(failure) // the requests that get this error have changed nothing
	next.err.waited = time.Since(outage.since).Round(time.Second)
	if failure.Sent && outage.latest.IsZero() { // the node may have waited for a frozen broker, so its wait starts again
		next.since = time.Now()
	}
	a.outages[n.Address] = next
	if a.home == n.Address {
		a.home = ""
	}
	if left <= 0 {
		return nil, n.giveUp(failure)
	}
	return nil, fmt.Errorf("node %d at %w", n.ID, err)
}

func (n Node) giveUp(err *NodeError) error {
	if err.Sent {
		return givenUp{fmt.Errorf("node %d at %w", n.ID, err)}
	}
	return givenUp{fmt.Errorf("node %d is not reachable at %w; start it, or check its advertised.listeners", n.ID, err)}
}
