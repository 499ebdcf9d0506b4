package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/admin"
	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/observe/diagnosis"
	"github.com/ottla-io/ottla/internal/observe/explain"
)

// Target says which cluster to survey, with which settings, and how long to wait.
type Target struct {
	Bootstrap     string
	IsControllers bool
	Props         map[string]string
	// Timeout is the user's limit for each response. With 0 the survey takes the client's short wait.
	Timeout time.Duration
	// IsBrief gives a node that has not sent a byte only a third of that wait, once another node has responded.
	IsBrief bool
	// WithApplications also looks at the groups, the other listeners and the disk space.
	WithApplications bool
}

// Survey holds what the nodes of a cluster have reported in one round of requests, and what could not be checked.
type Survey struct {
	diagnosis.Observation
	ClusterID string
	// NotChecked names what the survey has left out, and why.
	NotChecked []string
	// IsIncomplete is set if a failure, and not a lack of rights, has hidden the partitions or the quorum.
	IsIncomplete bool
	// Broker is the address of the broker whose metadata the image has, or "".
	Broker string
	// HasELR reports whether the image has the eligible leader replicas of its offline partitions.
	HasELR bool
	// MinISR is valid if there is an image.
	MinISR explain.MinISR

	target    Target
	client    *admin.Client
	anonymous *admin.Client // sends no login; see other_paths.go
	paths     paths
	notes     []diagnosis.Finding // of the tool's own checks
	contact   context.Context     // ends when the first node has responded
	grace     time.Duration       // how long after contact has ended a node may take for its first byte
	onContact func()
	running   sync.WaitGroup
	mu        sync.Mutex
	visits    map[string]*visit // by address
}

// visit holds the responses from one address. Only the goroutine that asks that address uses it until the round has ended.
type visit struct {
	diagnosis.Node
	client        *admin.Client
	showsSettings bool                                 // the user has DescribeConfigs on the cluster
	countsAdding  bool                                 // see explain.MinISR
	brokers       []kmsg.DescribeClusterResponseBroker // with the addresses from Metadata
	registered    []kmsg.DescribeClusterResponseBroker // as DescribeCluster has listed them
	quorum        *kmsg.DescribeQuorumResponse         // from the active controller
	quorumErr     error
	volumesErr    error
	view          *condition.Identity // of a controller
}

// Take surveys a cluster in two rounds: the brokers, and then the partitions and the controllers. It fails
// only for invalid settings, or if ctx ends.
func Take(ctx context.Context, streams *command.Streams, t Target) (*Survey, error) {
	client, err := admin.New(streams, t.Bootstrap, WithExplainClientID(t.Props))
	if err != nil {
		return nil, err
	}
	defer client.Close()
	client.Timeout = cmp.Or(t.Timeout, client.Timeout)
	client.Hurry = cmp.Or(t.Timeout, client.ShortWait())
	anonymous, err := admin.New(streams, t.Bootstrap, WithExplainClientID(nil))
	if err != nil {
		return nil, err
	}
	defer anonymous.Close()
	s := &Survey{target: t, client: client, anonymous: anonymous, grace: client.Hurry, visits: map[string]*visit{}}
	s.paths.known = make(chan struct{})
	if t.IsBrief {
		s.grace /= 3
	}
	s.contact, s.onContact = context.WithCancel(ctx)
	defer s.onContact()
	for _, address := range client.Seeds {
		s.start(ctx, address, t.IsControllers)
	}
	s.running.Wait()
	source := s.bestBroker()
	if source != nil {
		s.Broker = source.Address
		s.secondRound(ctx, source)
	}
	s.listNodes(source)
	s.judgeQuorum()
	s.noteGaps(source)
	s.noteNewBrokers()
	s.noteListenerGaps()
	s.noteVolumeGaps()
	if t.WithApplications {
		s.noteApplicationGaps()
	}
	s.IsIncomplete = s.IsIncomplete || (source == nil && !t.IsControllers)
	return s, ctx.Err()
}

// start visits an address, unless that has been done.
func (s *Survey) start(ctx context.Context, address string, isController bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.visits[address] != nil {
		return
	}
	v := &visit{Node: diagnosis.Node{ID: diagnosis.NoNode, Address: address, IsController: isController}, client: s.client}
	if isController && !s.target.IsControllers {
		v.client = s.controllerClient()
	}
	s.visits[address] = v
	s.running.Go(func() {
		if err := s.greetOrAskAround(ctx, v); err != nil {
			v.Failure = failureOf(err)
			return
		}
		for _, b := range v.brokers {
			s.start(ctx, admin.AddressOf(b), false)
		}
		if v.IsController {
			s.askController(ctx, v)
		} else {
			s.describeVolumes(ctx, v)
			s.describeQuorum(ctx, v)
		}
	})
}

// greet calls describeCluster, and gives up a node that has not sent a byte by the end of the grace period.
func (s *Survey) greet(ctx context.Context, v *visit) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	began, grace := time.Now(), s.grace
	stop := context.AfterFunc(s.contact, func() {
		if admin.Sleep(ctx, s.client.FirstByteWait(grace)) == nil && !v.client.HasHeard(v.Address, began) {
			cancel(context.DeadlineExceeded)
		}
	})
	defer stop()
	err := s.describeCluster(ctx, v)
	if err == nil {
		s.onContact()
	}
	return err
}

// at returns a requestor that makes one attempt at one address, because a failure is what the survey looks for.
func (s *Survey) at(v *visit) kmsg.Requestor { return v.client.At(v.Address, s.client.Hurry) }

// describeCluster asks an address for its cluster id, its brokers and its conditions. The response also shows whether
// the address is a broker's or a controller's.
func (s *Survey) describeCluster(ctx context.Context, v *visit) error {
	const controllerEndpoints = 2
	v.countsAdding = true
	node := s.at(v)
	req := admin.NewMinISRQuery()
	req.IncludeFencedBrokers = true
	req.IncludeClusterAuthorizedOperations = s.target.WithApplications
	req.UnknownTags.Set(condition.Tag, condition.Query{Layout: slices.Contains(s.client.Seeds, v.Address)}.Encode())
	resp, err := req.RequestWith(ctx, node)
	if errors.Is(err, kerr.UnsupportedVersion) { // Kafka lists fenced brokers since 4.0
		req.IncludeFencedBrokers = false
		resp, err = req.RequestWith(ctx, node)
	}
	if errors.Is(err, kerr.UnsupportedVersion) {
		return s.addAdvertised(ctx, v)
	}
	if err != nil {
		return err
	}
	v.IsController = resp.ErrorCode != 0 // a broker lists the brokers to everybody
	v.IsDenied = resp.ErrorCode == kerr.ClusterAuthorizationFailed.Code
	v.showsSettings = resp.ClusterAuthorizedOperations&(1<<kmsg.ACLOperationDescribeConfigs) != 0
	v.ClusterID = resp.ClusterID
	v.brokers, v.registered = slices.Clone(resp.Brokers), resp.Brokers
	v.countsAdding = !admin.MinISRExcludesAdding(resp)
	resp.UnknownTags.Each(func(tag uint32, value []byte) {
		if tag == condition.Tag {
			v.readReport(value)
		}
	})
	if v.IsController && v.ClusterID == "" {
		req.EndpointType = controllerEndpoints
		req.IncludeFencedBrokers = false
		if resp, err := req.RequestWith(ctx, node); err == nil {
			v.ClusterID = resp.ClusterID
		}
	}
	return s.addAdvertised(ctx, v)
}

// addAdvertised takes the brokers' addresses from Metadata, as clients do. A proxy may rewrite only that response, and
// Kafka before 2.8 has no DescribeCluster.
func (s *Survey) addAdvertised(ctx context.Context, v *visit) error {
	if v.IsController {
		return nil
	}
	resp, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}).RequestWith(ctx, s.at(v))
	if err != nil {
		return err
	}
	for _, b := range admin.ServingBrokers(resp) {
		v.brokers = slices.DeleteFunc(v.brokers, func(listed kmsg.DescribeClusterResponseBroker) bool { return listed.NodeID == b.NodeID })
		v.brokers = append(v.brokers, kmsg.DescribeClusterResponseBroker{NodeID: b.NodeID, Host: b.Host, Port: b.Port})
	}
	return nil
}

func (v *visit) readReport(encoded []byte) {
	report, err := condition.DecodeReport(encoded)
	v.IsDenied = report.Denied
	if err != nil || report.Denied {
		return
	}
	v.Report = &report
	if report.Identity != nil {
		v.ClusterID = report.Identity.ClusterID
	}
}

func failureOf(err error) *diagnosis.Failure {
	e, ok := errors.AsType[*admin.NodeError](err)
	if !ok {
		return &diagnosis.Failure{Step: diagnosis.Protocol, Detail: err.Error()}
	}
	steps := map[admin.Cause]diagnosis.Step{
		admin.Unresolved: diagnosis.Name, admin.Unreachable: diagnosis.Connection, admin.TLSFailed: diagnosis.TLS,
		admin.LoginFailed: diagnosis.Login, admin.Closed: diagnosis.Protocol,
	}
	return &diagnosis.Failure{Step: cmp.Or(steps[e.Cause], diagnosis.Response), Detail: strings.TrimPrefix(e.Error(), e.Address+": ")}
}

// sortedVisits returns the visits of the bootstrap addresses first, and then the others by address.
func (s *Survey) sortedVisits() (all []*visit) {
	for _, address := range slices.Concat(s.client.Seeds, slices.Sorted(maps.Keys(s.visits))) {
		if !slices.Contains(all, s.visits[address]) {
			all = append(all, s.visits[address])
		}
	}
	return all
}

// bestBroker chooses the broker whose metadata the survey reads, or returns nil if none has responded. It prefers one that
// reaches the active controller, because the others' metadata may be stale.
func (s *Survey) bestBroker() *visit {
	brokers := slices.DeleteFunc(s.sortedVisits(), func(v *visit) bool { return v.IsController || v.Failure != nil })
	if len(brokers) == 0 {
		return nil
	}
	return brokers[max(0, slices.IndexFunc(brokers, func(v *visit) bool { return !v.lacksController() }))]
}

// IsCurrent reports whether the image is from a broker that reaches the active controller.
func (s *Survey) IsCurrent() bool { return s.Broker != "" && !s.visits[s.Broker].lacksController() }

func (s *Survey) secondRound(ctx context.Context, source *visit) {
	hasController := !source.lacksController()
	controllers := source.controllersToAsk()
	for _, b := range source.brokers {
		v := s.visits[admin.AddressOf(b)]
		if v.Failure != nil { // a broker that has not responded is taken to be of the source's kind
			v = source
		}
		if v.countsAdding {
			s.MinISR.CountingAdded = append(s.MinISR.CountingAdded, b.NodeID)
		}
	}
	var groupGaps []string
	if coordinators, silent := s.coordinators(source); s.target.WithApplications {
		s.running.Go(func() { s.Groups, groupGaps = s.surveyGroups(ctx, coordinators, silent) })
	}
	if s.paths.layout != nil {
		s.Emptied = s.paths.layout.Emptied
	}
	for _, v := range s.sortedVisits() {
		if v.lacksController() { // its request may have gone to a controller that was just failing
			s.running.Go(func() { s.describeQuorum(ctx, v) })
		}
	}
	// A firewall often hides the controllers from a tool, which must not slow down a healthy result.
	if hasController {
		s.grace = s.client.Hurry / 4
	}
	for _, address := range controllers {
		s.start(ctx, address, true)
	}
	if err := s.readPartitions(ctx, source, hasController); err != nil {
		s.IsIncomplete = true
		s.skip("the partitions: %v", err)
	}
	s.running.Wait()
	s.NotChecked = append(s.NotChecked, groupGaps...)
}

// listNodes fills Nodes with one node for each advertised broker, and one for each other address that was visited.
func (s *Survey) listNodes(source *visit) {
	listed := map[string]bool{}
	if source != nil {
		s.ClusterID = source.ClusterID
		for _, b := range slices.SortedFunc(slices.Values(source.brokers), func(a, b kmsg.DescribeClusterResponseBroker) int { return cmp.Compare(a.NodeID, b.NodeID) }) {
			n := s.visits[admin.AddressOf(b)].Node
			if n.IsController && n.Failure == nil {
				n.Failure = &diagnosis.Failure{Step: diagnosis.Connection, Detail: "a controller's listener is at that address"}
			}
			n.ID = b.NodeID
			n.IsController = false
			listed[n.Address] = true
			s.Nodes = append(s.Nodes, n)
		}
	}
	voters := s.voterAddresses()
	for _, v := range s.sortedVisits() {
		for id, address := range voters {
			if address == v.Address {
				v.ID = id
			}
		}
		s.ClusterID = cmp.Or(s.ClusterID, v.ClusterID)
		v.IsNamed = slices.Contains(s.client.Seeds, v.Address)
		if !listed[v.Address] {
			s.Nodes = append(s.Nodes, v.Node)
		}
	}
	s.Nodes = append(s.Nodes, s.paths.asides...)
}

func (s *Survey) skip(format string, values ...any) {
	s.NotChecked = append(s.NotChecked, fmt.Sprintf(format, values...))
}

// noteNewBrokers marks the survey as incomplete if a broker has registered between its two rounds, and so was not visited.
func (s *Survey) noteNewBrokers() {
	if s.Image == nil {
		return
	}
	for b := range s.Image.Cluster.Brokers() {
		wasVisited := slices.ContainsFunc(s.Nodes, func(n diagnosis.Node) bool { return n.ID == b.ID && !n.IsController })
		if !b.Fenced && !wasVisited {
			s.IsIncomplete = true
			s.skip("the way to broker %d, which has joined during the check", b.ID)
		}
	}
}

func (s *Survey) noteGaps(source *visit) {
	var foreign []string
	isDenied, hasResponse := false, false
	reports := s.Reports()
	for _, v := range s.sortedVisits() {
		hasResponse = hasResponse || v.Failure == nil
		switch {
		case v.IsController && reports[v.ID] != nil:
		case v.IsController && v.Failure != nil && s.Quorum != nil && v.ID == s.Quorum.Leader && v.ID != diagnosis.NoNode:
			s.skip("the active controller's own conditions: %s %s", v.Address, v.Failure)
		case v.IsController && v.IsDenied:
			s.skip("the conditions of the controller at %s, which need Alter on the cluster", v.Address)
		case v.IsDenied:
			isDenied = true
		case v.Failure == nil && v.Report == nil:
			foreign = append(foreign, v.Address)
		}
	}
	if isDenied {
		s.skip("the brokers' conditions, which need Describe on the cluster")
	}
	if foreign != nil {
		s.skip("the conditions, the clients and the groups at %s: Apache Kafka reports none", strings.Join(foreign, ", "))
	}
	if source == nil && hasResponse {
		s.skip("brokers and partitions, which need a broker in --bootstrap-server")
	}
}
