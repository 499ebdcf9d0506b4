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
	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/observe/diagnosis"
	"github.com/ottla-io/ottla/internal/observe/explain"
	"github.com/ottla-io/ottla/internal/observe/survey"
)

// way is a tool's survey.Way: it asks the nodes as any client does, and keeps what they say.
type way struct {
	survey.Sight
	target    Target
	client    *admin.Client
	anonymous *admin.Client // sends no login; see other_paths.go
	paths     paths
	contact   context.Context // ends when the first node has responded
	grace     time.Duration   // how long after contact has ended a node may take for its first byte
	onContact func()
	running   sync.WaitGroup
	mu        sync.Mutex
	visits    map[string]*visit // by address

	source *visit // the broker whose metadata the image has, or nil
	hasELR bool
	minISR explain.MinISR

	relayed            []survey.Contact // see controllers.go
	unaskedControllers string           // the gap that those leave, or ""
}

func newWay(ctx context.Context, t Target, client, anonymous *admin.Client) *way {
	s := &way{target: t, client: client, anonymous: anonymous, grace: client.Hurry, visits: map[string]*visit{}}
	s.paths.known = make(chan struct{})
	if t.IsBrief {
		s.grace /= 3
	}
	s.contact, s.onContact = context.WithCancel(ctx)
	return s
}

// visit holds the responses from one address. Only the goroutine that asks that address uses it until the round has ended.
type visit struct {
	diagnosis.Node
	client        *admin.Client
	showsSettings bool                                 // the user has DescribeConfigs on the cluster
	countsAdding  bool                                 // see explain.MinISR
	brokers       []kmsg.DescribeClusterResponseBroker // with the addresses from Metadata
	registered    []kmsg.DescribeClusterResponseBroker // as DescribeCluster has listed them
	quorum        *condition.Quorum                    // from the active controller
	quorumErr     error
	volumesErr    error
	view          *condition.Identity // of a controller
}

// Brokers implements survey.Way. It visits the bootstrap addresses, and each address that a broker there lists.
func (s *way) Brokers(ctx context.Context) (all []diagnosis.Node) {
	for _, address := range s.client.Seeds {
		s.start(ctx, address, s.target.IsControllers)
	}
	s.running.Wait()
	s.source = s.bestBroker()
	for _, c := range s.advertised() {
		all = append(all, c.Node)
	}
	return all
}

// Cluster implements survey.Way.
func (s *way) Cluster(ctx context.Context) survey.Sight {
	if s.source != nil {
		s.secondRound(ctx, s.source)
	}
	s.listContacts()
	hasResponse := slices.ContainsFunc(s.Contacts, func(c survey.Contact) bool { return c.Failure == nil })
	if s.source == nil && hasResponse {
		s.skip("brokers and partitions, which need a broker in --bootstrap-server")
	}
	if s.unaskedControllers != "" {
		s.skip("%s", s.unaskedControllers)
	}
	s.noteListenerGaps()
	s.noteVolumeGaps()
	s.IsIncomplete = s.IsIncomplete || (s.source == nil && !s.target.IsControllers)
	return s.Sight
}

// Groups implements survey.Way.
func (s *way) Groups(ctx context.Context, broker diagnosis.Node, query condition.Query) (condition.GroupSurvey, error) {
	report, err := admin.AskForReport(ctx, s.client.At(broker.Address, s.client.Hurry), query)
	if err != nil {
		return condition.GroupSurvey{}, errors.New(failureOf(err).Detail)
	}
	return *cmp.Or(report.Groups, new(condition.GroupSurvey)), nil
}

// start visits an address, unless that has been done.
func (s *way) start(ctx context.Context, address string, isController bool) {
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
func (s *way) greet(ctx context.Context, v *visit) error {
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
func (s *way) at(v *visit) kmsg.Requestor { return v.client.At(v.Address, s.client.Hurry) }

// describeCluster asks an address for its cluster id, its brokers and its conditions. The response also shows whether
// the address is a broker's or a controller's.
func (s *way) describeCluster(ctx context.Context, v *visit) error {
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
func (s *way) addAdvertised(ctx context.Context, v *visit) error {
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
func (s *way) sortedVisits() (all []*visit) {
	for _, address := range slices.Concat(s.client.Seeds, slices.Sorted(maps.Keys(s.visits))) {
		if !slices.Contains(all, s.visits[address]) {
			all = append(all, s.visits[address])
		}
	}
	return all
}

// bestBroker chooses the broker whose metadata the survey reads, or returns nil if none has responded. It prefers one that
// reaches the active controller, because the others' metadata may be stale.
func (s *way) bestBroker() *visit {
	brokers := slices.DeleteFunc(s.sortedVisits(), func(v *visit) bool { return v.IsController || v.Failure != nil })
	if len(brokers) == 0 {
		return nil
	}
	return brokers[max(0, slices.IndexFunc(brokers, func(v *visit) bool { return !v.lacksController() }))]
}

func (s *way) secondRound(ctx context.Context, source *visit) {
	hasController := !source.lacksController()
	for _, b := range source.brokers {
		v := s.visits[admin.AddressOf(b)]
		if v.Failure != nil { // a broker that has not responded is taken to be of the source's kind
			v = source
		}
		if v.countsAdding {
			s.minISR.CountingAdded = append(s.minISR.CountingAdded, b.NodeID)
		}
	}
	if s.paths.layout != nil {
		s.Emptied = s.paths.layout.Emptied
	}
	// A firewall often hides the controllers from a tool, which must not slow down a healthy result.
	if hasController {
		s.grace = s.client.Hurry / 4
	}
	brokers := s.sortedVisits() // before further visits begin
	unwritable := diagnosis.UnwritableByLeader{}
	for _, v := range brokers {
		if self := v.Self(); self != nil {
			unwritable.Add(self.NodeID, v.Report)
		}
	}
	s.askControllers(ctx, source)
	for _, v := range brokers {
		if v.lacksController() { // its request may have gone to a controller that was just failing
			s.running.Go(func() { s.describeQuorum(ctx, v) })
		}
	}
	if err := s.readPartitions(ctx, source, hasController); err != nil {
		s.IsIncomplete = true
		s.skip("the partitions: %v", err)
	} else {
		s.Census = diagnosis.TakeCensus(s.Image, s.minISR, unwritable)
	}
	s.running.Wait()
}

// advertised returns a contact for each broker that the source lists, in the order of their ids.
func (s *way) advertised() (all []survey.Contact) {
	if s.source == nil {
		return nil
	}
	byID := func(a, b kmsg.DescribeClusterResponseBroker) int { return cmp.Compare(a.NodeID, b.NodeID) }
	for _, b := range slices.SortedFunc(slices.Values(s.source.brokers), byID) {
		c := s.visits[admin.AddressOf(b)].contact()
		if c.IsController && c.Failure == nil {
			c.Failure = &diagnosis.Failure{Step: diagnosis.Connection, Detail: "a controller's listener is at that address"}
		}
		c.ID = b.NodeID
		c.IsController = false
		all = append(all, c)
	}
	return all
}

// listContacts fills Contacts with the advertised brokers, and then each other address that was asked.
func (s *way) listContacts() {
	s.Contacts = s.advertised()
	for _, v := range s.sortedVisits() {
		if !slices.ContainsFunc(s.Contacts, func(c survey.Contact) bool { return c.Address == v.Address }) {
			c := v.contact()
			c.IsNamed = slices.Contains(s.client.Seeds, v.Address)
			s.Contacts = append(s.Contacts, c)
		}
	}
	s.Contacts = s.withRelayed(s.Contacts)
	for _, n := range s.paths.asides {
		s.Contacts = append(s.Contacts, survey.Contact{Node: n})
	}
}

func (v *visit) contact() survey.Contact {
	c := survey.Contact{Node: v.Node, Quorum: v.quorum, QuorumErr: v.quorumErr, View: v.view}
	if errors.Is(v.quorumErr, kerr.ClusterAuthorizationFailed) {
		c.QuorumErr = survey.ErrQuorumDenied
	}
	return c
}

func (s *way) skip(format string, values ...any) {
	s.NotChecked = append(s.NotChecked, fmt.Sprintf(format, values...))
}
