package admin

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/command"
)

// Client sends a tool's requests to a cluster. It keeps one responding node, its home, for the requests that any node
// serves, and connects to the others as they are needed. Any goroutine may use it once its fields are set.
type Client struct {
	*command.Streams // the tool's; the client prints to Err what it waits for
	Seeds            []string
	Props            map[string]string // of --command-config
	Timeout          time.Duration     // the user's limit for one request with its retries, never for a whole command
	Controllers      bool              // the seeds are controllers
	// Hurry, if set, makes the client give up sooner than Timeout, unless the network or the logins are slow. It is
	// for a command that reports a failed node, instead of waiting until the node returns.
	Hurry time.Duration

	settings *Settings
	opts     []kgo.Opt
	links    *links
	closed   context.Context
	close    context.CancelFunc

	hasCompared atomic.Bool // see compareSeeds

	mu           sync.Mutex
	home         string                                      // empty until a node responds
	vetted       string                                      // the address that has last served Metadata
	failed       []string                                    // the brokers that have failed as the home, the latest last
	addresses    map[int32]string                            // of the nodes, from the latest response that lists them
	served       map[string][]kmsg.ApiVersionsResponseApiKey // the APIs of the controller at an address
	clusters     map[string]string                           // for each cluster id that was seen, an address that has it
	asksRights   bool                                        // see AskForRights
	rights       int32                                       // the user's operations on the cluster, as a bit set
	isOttla      bool                                        // a probe has reached a broker of Ottla
	listed       map[string]bool                             // the addresses that have responded to a probe, and those that they have listed
	coordinators map[coordinatorKey]Node
	outages      map[string]*nodeOutage

	printMu sync.Mutex
	told    map[string]bool
}

// New makes a client for a list of addresses. Nothing is sent yet.
func New(s *command.Streams, bootstrap string, props map[string]string) (*Client, error) {
	seeds, err := ParseBootstrap(bootstrap)
	if err != nil {
		return nil, err
	}
	settings := NewSettings(AdminClient, props, nil)
	if _, err := settings.Options(seeds); err != nil {
		return nil, err
	}
	a := settings.newClient(s)
	a.Props = props
	a.Timeout = Patience(props)
	return a, nil
}

// AdminClient returns a client with the connection settings of a consumer. Call Options first.
func (s *Settings) AdminClient(streams *command.Streams) *Client {
	a := s.newClient(streams)
	a.Timeout = s.Millis("default.api.timeout.ms")
	return a
}

// newClient returns a client without a Timeout. Call Options first.
func (s *Settings) newClient(streams *command.Streams) *Client {
	a := &Client{
		Streams: streams, Seeds: s.seeds, settings: s, opts: s.connection, links: &links{byKey: map[linkKey]*link{}},
		served: map[string][]kmsg.ApiVersionsResponseApiKey{}, clusters: map[string]string{}, listed: map[string]bool{},
		coordinators: map[coordinatorKey]Node{}, outages: map[string]*nodeOutage{}, told: map[string]bool{},
	}
	a.closed, a.close = context.WithCancel(context.Background())
	return a
}

// Via returns a client whose home is an address that has just responded. It shares the connections of a, so the caller
// closes only a.
func (a *Client) Via(address string) *Client {
	via := a.settings.newClient(a.Streams)
	via.Seeds, via.home = []string{address}, address
	via.Timeout, via.Hurry = a.Timeout, a.Hurry
	via.links, via.closed = a.links, a.closed
	return via
}

// Close ends the connections.
func (a *Client) Close() {
	a.close()
	a.links.close()
}

// Request calls Ask. It makes the client a kmsg.Requestor, so that callers can write req.RequestWith(ctx, client).
func (a *Client) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return a.Ask(ctx, kmsg.NameForKey(req.Key()), req)
}

// Ask sends a request that any node serves. Errors refer to the request by the name in call. Ask retries for up to
// Timeout, since a script may start a broker and its first tool at the same time. After NOT_CONTROLLER it sends the
// request to the active controller. If it finds none in time, it returns the response with that error code.
func (a *Client) Ask(ctx context.Context, call string, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := a.Within(ctx, a.Hurry)
	defer cancel()
	var refusal kmsg.Response
	var failure error
	began := time.Now()
	for tries := 0; ; tries++ {
		address, err := a.connect(ctx, call)
		if err != nil {
			return nil, keepUnknown(failure, err)
		}
		needsCurrentBroker := apiOf(req).viaController || kmsg.Key(req.Key()) == kmsg.DescribeCluster
		if tries == 0 && needsCurrentBroker && a.standsAside(ctx, address) {
			a.leave(address)
			continue
		}
		resp, err := a.Send(ctx, address, req)
		switch {
		case err == nil && !notController(resp):
			a.noteServed(address, req)
			return resp, nil
		case err == nil:
			refusal = resp
			a.tellAfter(began, "Waiting for an active controller.")
			a.moveToController(ctx)
		case !mayRetry(err):
			return nil, keepUnknown(failure, err)
		default:
			failure = keepUnknown(failure, err)
			a.tellAfter(began, fmt.Sprintf("Trying again: %v.", err))
			a.leave(address)
		}
		if Pause(ctx, tries) {
			continue
		}
		if failure != nil {
			return nil, failure
		}
		return refusal, nil
	}
}

// Retry repeats a step of several requests, for up to Timeout, while it fails with an error that isTransient accepts.
// Each repetition goes to another broker. It must be safe to run the step twice.
func (a *Client) Retry(ctx context.Context, isTransient func(error) bool, step func(isRetry bool) error) error {
	began := time.Now()
	for tries := 0; ; tries++ {
		err := step(tries > 0)
		switch {
		case err != nil && ctx.Err() != nil:
			return ctx.Err()
		case !isTransient(err), time.Since(began) > a.Timeout:
			return err
		case !Pause(ctx, tries):
			return ctx.Err()
		}
		a.mu.Lock()
		home := a.home
		a.mu.Unlock()
		a.leave(home)
	}
}

// AtAnyBroker calls try with the address of the home. After an error that isTransient accepts, it goes on to another
// broker, until it has made as many attempts as there are brokers. It is for requests that must reach the same broker.
func (a *Client) AtAnyBroker(ctx context.Context, isTransient func(error) bool, try func(address string) error) (err error) {
	for range a.candidates() {
		var address string
		if address, err = a.Connect(ctx); err != nil {
			return err
		}
		if err = try(address); !isTransient(err) || ctx.Err() != nil {
			return err
		}
		a.leave(address)
	}
	return err
}
