package health

import (
	"context"
	"errors"
	"net"
	"slices"
	"strings"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/observe/diagnosis"
)

// This file tries the ways into a cluster that the tool does not use itself: the other listeners, and the other ports of
// a broker that is silent. The user's login goes to none of the brokers' other listeners.

// paths is what the first broker that has responded says about all listeners.
type paths struct {
	once   sync.Once
	known  chan struct{} // closed when layout and voters are set
	layout *condition.Layout
	voters map[int32]string

	probing sync.WaitGroup
	asides  []diagnosis.Node // the silent brokers' other ports that have responded; guarded by way.mu
}

// learnPaths takes the layout from the first report that has one, and starts to probe the listeners that the tool does not
// use. The probes outlive the visit, so ctx must be that of the whole survey.
func (s *way) learnPaths(ctx context.Context, v *visit) {
	if v.Report == nil || v.Report.Layout == nil || v.Self() == nil {
		return
	}
	s.paths.once.Do(func() {
		s.paths.layout, s.paths.voters = v.Report.Layout, v.Self().Voters
		close(s.paths.known)
		if !s.target.WithApplications {
			return
		}
		s.Listeners = otherListeners(s.paths.layout.Endpoints, v.registered)
		for _, l := range s.Listeners {
			s.paths.probing.Go(func() { s.probe(ctx, l.Attempts) })
		}
	})
}

// otherListeners groups the endpoints by listener, and leaves out the listener whose addresses the broker has listed to the tool.
func otherListeners(endpoints []condition.Endpoint, listed []kmsg.DescribeClusterResponseBroker) []diagnosis.Listener {
	isListed := func(a diagnosis.Attempt) bool {
		return slices.ContainsFunc(listed, func(b kmsg.DescribeClusterResponseBroker) bool { return admin.AddressOf(b) == a.Address })
	}
	return slices.DeleteFunc(diagnosis.ByListener(endpoints), func(l diagnosis.Listener) bool { return slices.ContainsFunc(l.Attempts, isListed) })
}

// probe connects to each address of one listener, and closes the connection without a byte. A firewall often hides a whole
// listener, which must not slow the survey down. So the addresses get the full wait only once one of them has worked.
func (s *way) probe(ctx context.Context, attempts []diagnosis.Attempt) {
	ctx, cancel := context.WithTimeout(ctx, s.client.FirstByteWait(s.client.Hurry))
	defer cancel()
	hidden, onSuccess := context.WithCancel(ctx)
	defer onSuccess()
	go func() {
		if admin.Sleep(hidden, s.client.FirstByteWait(s.client.Hurry/10)) == nil {
			cancel()
		}
	}()
	var all sync.WaitGroup
	for i := range attempts {
		all.Go(func() {
			attempts[i].Failure = connectFailure(admin.TryConnect(ctx, attempts[i].Address))
			if attempts[i].Failure == nil {
				onSuccess()
			}
		})
	}
	all.Wait()
}

func connectFailure(err error) *diagnosis.Failure {
	dns, isDNS := errors.AsType[*net.DNSError](err)
	switch {
	case err == nil:
		return nil
	case isDNS:
		return &diagnosis.Failure{Step: diagnosis.Name, Detail: dns.Err}
	case errors.Is(err, context.Canceled), errors.Is(err, context.DeadlineExceeded):
		return &diagnosis.Failure{Step: diagnosis.Connection, Detail: "no answer in time"}
	}
	text := err.Error()
	return &diagnosis.Failure{Step: diagnosis.Connection, Detail: strings.TrimSpace(text[strings.LastIndexByte(text, ':')+1:])}
}

// noteListenerGaps waits for the probes, and lists the listeners about which they prove nothing.
func (s *way) noteListenerGaps() {
	s.paths.probing.Wait()
	var seen diagnosis.Observation
	for _, c := range s.Contacts {
		seen.Nodes = append(seen.Nodes, c.Node)
	}
	for _, l := range s.Listeners {
		if gap := seen.Gap(l); gap != "" {
			s.skip("%s", gap)
		}
	}
}

// greetOrAskAround is greet. If the node takes long, greetOrAskAround meanwhile asks that node's other ports for its report,
// which may say why. Those requests end with the greeting, so a frozen node costs no further wait.
func (s *way) greetOrAskAround(ctx context.Context, v *visit) error {
	whileSilent, stop := context.WithCancel(ctx)
	var asking sync.WaitGroup
	asking.Go(func() {
		select {
		case <-s.paths.known:
		case <-whileSilent.Done():
			return
		}
		if admin.Sleep(whileSilent, s.client.Stretch(s.client.Hurry/5)) == nil {
			s.askOtherPorts(whileSilent, v.Address)
		}
	})
	err := s.greet(ctx, v)
	stop()
	asking.Wait()
	s.learnPaths(ctx, v)
	return err
}

// askOtherPorts asks the broker with an advertised address through its listeners that need no login, and through its
// controller's listener if it is a voter.
func (s *way) askOtherPorts(ctx context.Context, silent string) {
	endpoints := s.paths.layout.Endpoints
	at := slices.IndexFunc(endpoints, func(e condition.Endpoint) bool { return e.Address == silent })
	if at < 0 {
		return
	}
	broker := endpoints[at].Broker
	var all sync.WaitGroup
	for _, e := range endpoints {
		if e.Broker == broker && e.IsOpen && e.Address != silent {
			all.Go(func() { s.askAside(ctx, s.anonymous, e.Address, broker) })
		}
	}
	if address := s.paths.voters[broker]; address != "" {
		all.Go(func() { s.askAside(ctx, s.controllerClient(), address, broker) })
	}
	all.Wait()
}

// askAside keeps the report from an address, if that is the report of the expected broker.
func (s *way) askAside(ctx context.Context, client *admin.Client, address string, broker int32) {
	report, err := admin.AskForReport(ctx, client.At(address, s.client.Hurry), condition.Query{})
	if err != nil || report.Identity == nil || report.Identity.NodeID != broker {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.paths.asides = append(s.paths.asides, diagnosis.Node{ID: diagnosis.NoNode, Address: address, Report: report})
}

// controllerClient returns the client for the controllers that a broker has named. If their listener takes no login, that
// client sends none.
func (s *way) controllerClient() *admin.Client {
	select {
	case <-s.paths.known:
		if s.paths.layout.AreControllersOpen {
			return s.anonymous
		}
	default:
	}
	return s.client
}
