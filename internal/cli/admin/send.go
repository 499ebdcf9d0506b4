package admin

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/duration"
)

// link is a franz-go client for one address. The library connects, logs in, chooses versions and pipelines.
// Its own routing is not used: that asks a random broker, frozen or not, and repeats a change whose response is lost.
type link struct {
	client       *kgo.Client
	lastResponse atomic.Pointer[time.Time]
}

// linkKey keeps the reads that wait for the controller from holding up the others.
type linkKey struct {
	address       string
	viaController bool
}

func (a *Client) linkTo(key linkKey) (*link, error) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.links[key] == nil {
		client, err := kgo.NewClient(append(slices.Clip(a.opts), kgo.SeedBrokers(key.address), kgo.RequestTimeoutOverhead(maxTimeout))...)
		if err != nil {
			return nil, err
		}
		a.links[key] = &link{client: client}
	}
	return a.links[key], nil
}

func (a *Client) drop(key linkKey, l *link) {
	a.mu.Lock()
	isCurrent := a.links[key] == l
	if isCurrent {
		delete(a.links, key)
	}
	a.mu.Unlock()
	if isCurrent {
		l.client.Close()
	}
}

// tracked is a request that knows whether it may have left this machine.
type tracked struct {
	kmsg.Request
	sent atomic.Bool
}

func (t *tracked) AppendTo(dst []byte) []byte {
	t.sent.Store(true)
	return t.Request.AppendTo(dst)
}

// MaxVersion keeps to the versions in which offsets go by the topic's name.
func (t *tracked) MaxVersion() int16 {
	if key := kmsg.Key(t.Key()); key == kmsg.OffsetFetch || key == kmsg.OffsetCommit {
		return min(9, t.Request.MaxVersion())
	}
	return t.Request.MaxVersion()
}

// direct is Send as a kmsg.Requestor.
type direct struct {
	client  *Client
	address string
}

func (d direct) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return d.client.Send(ctx, d.address, req)
}

// Send makes one attempt at one address. A failure on the way is a *NodeError.
func (a *Client) Send(ctx context.Context, address string, req kmsg.Request) (kmsg.Response, error) {
	return a.send(ctx, address, req, a.Timeout)
}

func (a *Client) send(ctx context.Context, address string, req kmsg.Request, setupLimit time.Duration) (kmsg.Response, error) {
	if err := a.checkServed(address, req.Key()); err != nil {
		return nil, err
	}
	t := &tracked{Request: req}
	if ctx.Err() != nil {
		return nil, nodeError(ctx, address, t, 0, ctx.Err())
	}
	api := apis[kmsg.Key(req.Key())]
	key := linkKey{address, api.viaController && api.effect == reads}
	l, err := a.linkTo(key)
	if err != nil {
		return nil, err
	}
	began := time.Now()
	ctx, cancel := context.WithCancelCause(ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel(nil)
	watcher.Go(func() {
		a.watch(ctx, address, l, t, setupLimit)
		cancel(context.DeadlineExceeded)
	})
	resp, err := l.client.SeedBrokers()[0].Request(ctx, t)
	if err == nil {
		l.lastResponse.Store(new(time.Now()))
		return resp, nil
	}
	err = nodeError(ctx, address, t, time.Since(began), err)
	if errors.Is(context.Cause(ctx), context.DeadlineExceeded) { // later requests would queue behind this one
		a.drop(key, l)
	}
	return nil, err
}

// watch returns when ctx ends, or a request has waited too long. A connection responds in order, so the wait
// counts from its latest response.
func (a *Client) watch(ctx context.Context, address string, l *link, req *tracked, setupLimit time.Duration) {
	api := apis[kmsg.Key(req.Key())]
	if setup := a.settings.Millis("socket.connection.setup.timeout.ms"); setup > 0 {
		setupLimit = min(setupLimit, setup)
	}
	responseLimit := a.Timeout
	if api.effect != changesOnce { // another node may serve it
		responseLimit = min(responseLimit, a.settings.Millis("request.timeout.ms")+serverWait(req.Request))
	}
	for since := time.Now(); ; {
		if last := l.lastResponse.Load(); last != nil && last.After(since) {
			since = *last
		}
		limit, what := setupLimit, "a connection to "+address
		if req.sent.Load() {
			limit, what = responseLimit, address+" to respond to "+describeAPI(kmsg.Key(req.Key()))
		}
		left := limit - time.Since(since)
		if left <= 0 {
			return
		}
		a.tellAfter(since, "Waiting for "+what+".")
		select {
		case <-ctx.Done():
			return
		case <-time.After(min(left, quiet)):
		}
	}
}

// serverWait is how long a request allows the node to wait.
func serverWait(req kmsg.Request) time.Duration {
	if r, ok := req.(kmsg.TimeoutRequest); ok {
		return duration.Millis(r.Timeout())
	}
	return 0
}

func (a *Client) checkServed(address string, key int16) error {
	a.mu.Lock()
	defer a.mu.Unlock()
	keys, isKnown := a.served[address]
	if isKnown && key <= kmsg.MaxKey && !slices.ContainsFunc(keys, func(k kmsg.ApiVersionsResponseApiKey) bool { return k.ApiKey == key }) {
		return &NodeError{Address: address, API: kmsg.Key(key), Cause: NotServed, Err: kerr.UnsupportedVersion}
	}
	return nil
}

// effect is what a request does to a cluster.
type effect int

const (
	reads effect = iota
	// sets names the state that it wants, so that a second copy changes nothing more.
	sets
	// changesOnce is never sent again after it may have arrived.
	changesOnce
)

// apis has the requests of the tools that change something, or need the active controller.
var apis = map[kmsg.Key]struct {
	effect        effect
	viaController bool
}{
	kmsg.DescribeQuorum:             {reads, true},
	kmsg.ListPartitionReassignments: {reads, true},
	kmsg.AlterClientQuotas:          {sets, true},
	kmsg.AlterPartitionAssignments:  {sets, true},
	kmsg.CreateACLs:                 {sets, true},
	kmsg.DeleteACLs:                 {sets, true},
	kmsg.ElectLeaders:               {sets, true},
	kmsg.IncrementalAlterConfigs:    {sets, true},
	kmsg.UpdateFeatures:             {sets, true},
	kmsg.AlterReplicaLogDirs:        {sets, false},
	kmsg.AlterShareGroupOffsets:     {sets, false},
	kmsg.DeleteRecords:              {sets, false}, // the tool resolves the offset -1 first
	kmsg.OffsetCommit:               {sets, false},
	kmsg.OffsetDelete:               {sets, false},
	kmsg.AddRaftVoter:               {changesOnce, true},
	kmsg.AlterUserSCRAMCredentials:  {changesOnce, true},
	kmsg.CreateDelegationToken:      {changesOnce, true},
	kmsg.CreatePartitions:           {changesOnce, true},
	kmsg.CreateTopics:               {changesOnce, true},
	kmsg.DeleteTopics:               {changesOnce, true},
	kmsg.ExpireDelegationToken:      {changesOnce, true},
	kmsg.RemoveRaftVoter:            {changesOnce, true},
	kmsg.RenewDelegationToken:       {changesOnce, true},
	kmsg.UnregisterBroker:           {changesOnce, true},
	kmsg.UnregisterController:       {changesOnce, true},
	kmsg.DeleteGroups:               {changesOnce, false},
	kmsg.DeleteShareGroupOffsets:    {changesOnce, false},
	kmsg.InitProducerID:             {changesOnce, false},
	kmsg.WriteTxnMarkers:            {changesOnce, false},
}

func describeAPI(key kmsg.Key) string {
	if apis[key].viaController {
		return key.Name() + ", which needs an active controller"
	}
	return key.Name()
}
