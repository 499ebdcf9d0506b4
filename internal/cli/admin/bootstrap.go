package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/command"
)

const (
	// headStart is how long the client probes one address before it also probes the next. For a long list it is
	// shorter, so that all head starts together take at most maxHeadStarts. The earlier probes go on, so neither is a timeout.
	headStart, maxHeadStarts = 250 * time.Millisecond, 1500 * time.Millisecond
	// loginProofs is how often a listener must close the connection at the first request, before the client concludes
	// that it needs a SASL login. One time is not enough, because a broker that is stopping does the same.
	loginProofs = 3
	// handshakeWait is how long franz-go by default waits for each response of a login. Reach raises it for a slow one.
	handshakeWait = 10 * time.Second
)

// Connect returns the address of the client's home. If there is none, it looks for a responding node for up to Timeout.
func (a *Client) Connect(ctx context.Context) (address string, err error) {
	ctx, cancel := a.Within(ctx, a.Hurry)
	defer cancel()
	return a.connect(ctx, "connecting")
}

func (a *Client) connect(ctx context.Context, call string) (string, error) {
	a.mu.Lock()
	home := a.home
	a.mu.Unlock()
	if home != "" {
		return home, a.checkOneCluster()
	}
	home, err := a.race(ctx, true /* retries */)
	if mayRetry(err) {
		return "", fmt.Errorf("%s timed out because no node was reachable; check the bootstrap address and the security settings: %w", call, err)
	}
	return home, err
}

func (a *Client) setHome(address string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.home = address
}

// leave gives up a home that has failed a request. That node might respond to a probe and fail again, so the next
// search for a home tries it last.
func (a *Client) leave(address string) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.home == address {
		a.home = ""
	}
	if address != "" && !a.Controllers { // no other controller stands in for the active one
		a.failed = append(slices.DeleteFunc(a.failed, func(other string) bool { return other == address }), address)
	}
}

// standsAside reports whether a broker gives no response to Metadata. An Ottla broker behaves so when it is cut off from
// the controllers and others have taken over its partitions. Such a broker would still list itself as unfenced, and
// would hold a request for the controller until the timeout.
func (a *Client) standsAside(ctx context.Context, address string) bool {
	a.mu.Lock()
	isVetted := a.vetted == address
	a.mu.Unlock()
	if isVetted || a.Controllers {
		return false
	}
	req := noTopics()
	_, err := a.Send(ctx, address, req)
	if err == nil {
		a.noteServed(address, req)
	}
	return mayRetry(err)
}

func (a *Client) noteServed(address string, req kmsg.Request) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if kmsg.Key(req.Key()) == kmsg.Metadata {
		a.vetted = address
	}
}

// candidates returns the addresses to probe: the seeds, then the other known nodes, and last those that have failed.
func (a *Client) candidates() []string {
	a.mu.Lock()
	defer a.mu.Unlock()
	known := slices.Clone(a.Seeds)
	for _, id := range slices.Sorted(maps.Keys(a.addresses)) {
		known = append(known, a.addresses[id])
	}
	var all []string
	for _, address := range known {
		if !slices.Contains(all, address) {
			all = append(all, address)
		}
	}
	slices.SortStableFunc(all, func(x, y string) int { return slices.Index(a.failed, x) - slices.Index(a.failed, y) })
	return all
}

// race probes the candidates, each a moment after the one before, and makes the first that responds the home. Once a
// node has rejected the client, the others get only maxHeadStarts, because the settings are probably wrong for all.
//
// The first race of a client also compares the clusters of its seeds; see compareSeeds.
func (a *Client) race(ctx context.Context, retries bool) (string, error) {
	probing, stop := context.WithCancelCause(context.WithoutCancel(ctx))
	context.AfterFunc(a.closed, func() { stop(nil) })
	detach := context.AfterFunc(ctx, func() { stop(context.Cause(ctx)) })
	defer detach()
	undecided, decide := context.WithCancel(probing)
	defer decide()
	began, candidates := time.Now(), a.candidates()
	errs, ended := make([]error, len(candidates)), map[string]chan struct{}{}
	var winner atomic.Pointer[string]
	for i, address := range candidates {
		if i > 0 && undecided.Err() != nil {
			break
		}
		done := make(chan struct{})
		ended[address] = done
		failed, markFailed := context.WithTimeout(undecided, min(headStart, maxHeadStarts/time.Duration(len(candidates))))
		go func() {
			defer close(done)
			errs[i] = a.probeUntil(probing, address, func() bool {
				markFailed()
				return retries && winner.Load() == nil
			})
			if errs[i] == nil {
				winner.CompareAndSwap(nil, &address)
				decide()
			} else if Rejected(errs[i]) {
				time.AfterFunc(maxHeadStarts, func() { stop(nil) })
			}
		}()
		<-failed.Done()
	}
	for _, done := range ended {
		select {
		case <-done:
		case <-undecided.Done():
		}
		if winner.Load() == nil {
			<-done
		}
	}
	home := winner.Load()
	if home == nil {
		stop(nil)
		return "", errs[max(0, slices.IndexFunc(errs, Rejected))]
	}
	time.AfterFunc(maxHeadStarts, func() { stop(nil) })
	if !a.hasCompared.Load() {
		a.compareSeeds(probing, began, ended)
		a.hasCompared.Store(true)
	}
	a.setHome(*home)
	return *home, a.checkOneCluster()
}

// probeUntil probes an address until it responds, rejects the client, or ctx ends. After each failure it asks goesOn.
func (a *Client) probeUntil(ctx context.Context, address string, goesOn func() bool) error {
	var last error
	began, told := time.Now(), false
	for tries := 0; ; tries++ {
		err := a.Probe(ctx, address)
		if err == nil {
			return nil
		}
		if !goesOn() || !mayRetry(err) {
			return err
		}
		if ctx.Err() != nil {
			return cmp.Or(last, err) // the deadline has cut this attempt short
		}
		last = err
		if !told && time.Since(began) > min(quiet, a.patience()/20) {
			told = true
			a.tell(fmt.Sprintf("%v; trying for %v", err, a.patience().Round(100*time.Millisecond)))
		}
		Pause(ctx, tries)
	}
}

// Probe resolves an address, connects, logs in and sends one request. If a step fails, the error is a *NodeError.
func (a *Client) Probe(ctx context.Context, address string) error {
	node := a.At(address, cmp.Or(a.Hurry, a.Timeout))
	req := a.probeRequest()
	resp, err := node.Request(ctx, req)
	for proofs := 1; closedAtFirstRequest(err); proofs++ {
		if proofs == loginProofs {
			return &NodeError{Address: address, Cause: LoginFailed, Err: errors.Unwrap(err)}
		}
		resp, err = node.Request(ctx, req)
	}
	if errors.Is(err, kerr.UnsupportedVersion) { // a broker before Kafka 2.8, or Redpanda
		return a.probeByMetadata(ctx, address)
	}
	if err != nil {
		return err
	}
	cluster := resp.(*kmsg.DescribeClusterResponse)
	a.noteCluster(address, cluster)
	if cluster.ErrorCode == 0 && !a.Controllers {
		return nil
	}
	// franz-go would send a controller any request, and the controller would only close the connection.
	versions, err := NewAPIVersionsRequest().RequestWith(ctx, node)
	if err == nil && versions.ErrorCode == 0 {
		a.mu.Lock()
		defer a.mu.Unlock()
		a.served[address] = versions.ApiKeys
	}
	return err
}

func (a *Client) probeByMetadata(ctx context.Context, address string) error {
	if len(a.Seeds) == 1 { // there are no clusters to compare, so the tool's first request can serve as the probe
		return nil
	}
	cluster, err := clusterFromMetadata(ctx, a.At(address, cmp.Or(a.Hurry, a.Timeout)))
	if err == nil {
		a.noteCluster(address, cluster)
	}
	return err
}

// noTopics returns a Metadata request for the brokers alone.
func noTopics() *kmsg.MetadataRequest {
	return &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}
}

func closedAtFirstRequest(err error) bool {
	e, ok := errors.AsType[*NodeError](err)
	return ok && e.Sent && errors.As(err, new(*kgo.ErrFirstReadEOF))
}

// NewAPIVersionsRequest returns an ApiVersions request with the software name and version that brokers demand.
func NewAPIVersionsRequest() *kmsg.ApiVersionsRequest {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "ottla", command.OttlaVersion()
	return req
}

// NewQuorumRequest returns a DescribeQuorum request for the metadata log.
func NewQuorumRequest() *kmsg.DescribeQuorumRequest {
	topic := kmsg.DescribeQuorumRequestTopic{Topic: "__cluster_metadata", Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)}
	return &kmsg.DescribeQuorumRequest{Topics: []kmsg.DescribeQuorumRequestTopic{topic}}
}

// FindSeed returns a bootstrap address that responds, or "", for a tool that has its own client, such as a consumer.
// It tries each address once. It returns an error only for a mistake that such a client would retry for ever, such as
// a wrong password. Call Options first.
func (s *Settings) FindSeed(ctx context.Context, streams *command.Streams) (seed string, err error) {
	a := s.newClient(streams)
	defer a.Close()
	a.Hurry = silence + quiet
	if s.Has("security.protocol") && !s.Is("security.protocol", "PLAINTEXT") {
		a.Hurry = s.Millis("socket.connection.setup.timeout.ms")
	}
	a.Timeout = max(a.Hurry, s.Millis("request.timeout.ms"))
	ctx, cancel := a.Within(ctx, a.Hurry)
	defer cancel()
	seed, err = a.race(ctx, false /* retries */)
	s.stepTime = a.links.stepTime()
	if Rejected(err) || errors.Is(err, ErrTwoClusters) {
		return "", err
	}
	if seed != "" && len(s.seeds) > 1 && a.standsAside(ctx, seed) { // the tool's client then tries them all
		return "", nil
	}
	return seed, a.checkServed(seed, kmsg.Metadata.Int16())
}

// Reach calls FindSeed, and returns options for a producer or a consumer. With them the client starts at the address
// that has responded, allows for a slow login, and prints a line when it loses all brokers.
func (s *Settings) Reach(ctx context.Context, streams *command.Streams) ([]kgo.Opt, error) {
	seed, err := s.FindSeed(ctx, streams)
	opts := []kgo.Opt{kgo.WithHooks(NewOutage(streams.Err)), kgo.WithContext(context.WithoutCancel(ctx))}
	if s.stepTime > handshakeWait && (s.role&producers != 0 || !s.Has("request.timeout.ms")) {
		opts = append(opts, kgo.RequestTimeoutOverhead(clamp(s.Millis("request.timeout.ms"), handshakeWait, min(s.stepTime, maxTimeout))))
	}
	if seed != "" && len(s.seeds) > 1 {
		opts = append(opts, kgo.SeedBrokers(seed), kgo.WithHooks(&otherSeeds{kept: seed, all: s.seeds}))
	}
	return opts, err
}

// otherSeeds is a hook that gives a client its whole bootstrap list when the address from FindSeed fails.
type otherSeeds struct {
	kept   string
	all    []string
	client atomic.Pointer[kgo.Client]
}

// OnNewClient implements kgo.HookNewClient.
func (o *otherSeeds) OnNewClient(client *kgo.Client) { o.client.Store(client) }

// OnBrokerConnect implements kgo.HookBrokerConnect.
func (o *otherSeeds) OnBrokerConnect(broker kgo.BrokerMetadata, _ time.Duration, _ net.Conn, err error) {
	if err == nil || joinAddress(broker.Host, broker.Port) != o.kept {
		return
	}
	client := o.client.Swap(nil)
	if client != nil {
		go func() { _ = client.UpdateSeedBrokers(o.all...) }() // they have been parsed before
	}
}
