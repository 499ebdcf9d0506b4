package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/kerr"
)

// This file finds the nodes of a cluster, and connects to controllers through their own listener.

// The values of EndpointType in DescribeCluster.
const (
	brokerEndpoints     int8 = 1
	controllerEndpoints int8 = 2
)

// ControllerFlag adds --bootstrap-controller to a tool that has --bootstrap-server.
func ControllerFlag(cmd *cobra.Command) {
	cmd.Flags().String("bootstrap-controller", "", "controllers to contact instead of brokers, as `host:port[,host:port]`")
}

// Dial makes a client of --bootstrap-server or --bootstrap-controller and --command-config.
func Dial(ctx context.Context, s *command.Streams, cmd *cobra.Command) (*Client, error) {
	return DialWith(ctx, s, cmd, command.Text(cmd, "command-config"))
}

// DialWith is Dial with the client's properties in the given file. An empty name means no properties.
func DialWith(ctx context.Context, s *command.Streams, cmd *cobra.Command, file string) (*Client, error) {
	servers, _ := Bootstrap(s, cmd)
	controllers := command.Text(cmd, "bootstrap-controller")
	props, err := ReadClientFile(s.Err, file)
	if err != nil {
		return nil, err
	}
	a, err := New(s, cmp.Or(controllers, servers), props)
	if err != nil {
		return nil, err
	}
	if controllers != "" {
		return a.ToActiveController(ctx)
	}
	return a, nil
}

// ToActiveController takes a new client's seeds for controllers, asks them which one is active, and makes that the
// home. It returns the client, or closes it and returns an error.
func (a *Client) ToActiveController(ctx context.Context) (*Client, error) {
	a.Controllers = true
	// A frozen controller is named as the active one until the others have elected its successor.
	for began := time.Now(); ; Pause(ctx, 3) {
		_, id, err := a.listNodes(ctx)
		if err != nil {
			a.Close()
			return nil, err
		}
		address := a.node(id).Address
		if address == "" {
			return a, nil
		}
		if !mayRetry(a.Probe(ctx, address)) || time.Since(began) >= a.FailoverWait() {
			a.setHome(address)
			return a, nil
		}
		a.tellAfter(began, "Waiting for the active controller at "+address+".")
	}
}

// AddressOf returns host:port.
func AddressOf(n kmsg.DescribeClusterResponseBroker) string { return joinAddress(n.Host, n.Port) }

func joinAddress(host string, port int32) string {
	return net.JoinHostPort(host, strconv.Itoa(int(port)))
}

func (a *Client) clusterRequest(fenced bool) *kmsg.DescribeClusterRequest {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.EndpointType, req.IncludeFencedBrokers = brokerEndpoints, fenced
	if a.Controllers {
		req.EndpointType = controllerEndpoints
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	req.IncludeClusterAuthorizedOperations = a.asksRights
	return req
}

// AskForRights makes each later DescribeCluster ask for the user's rights on the cluster. Only a command that needs them
// calls it, because Kafka logs that question as a denial if the user may not describe the cluster.
func (a *Client) AskForRights() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.asksRights = true
}

// Fenced says whether DescribeCluster lists the fenced brokers too. Kafka can do that since 4.0.
type Fenced int

// The choices of Fenced.
const (
	WithoutFenced Fenced = iota
	WithFenced           // an older cluster fails with UNSUPPORTED_VERSION
	FencedIfKnown        // an older cluster lists the others
)

// DescribeCluster returns the brokers, sorted by id, or the controllers if the seeds are controllers.
func (a *Client) DescribeCluster(ctx context.Context, fenced Fenced) (*kmsg.DescribeClusterResponse, error) {
	return a.DescribeClusterAt(ctx, named{a, "listNodes"}, fenced)
}

// named is Ask as a requestor, with the name that errors give the call.
type named struct {
	client *Client
	call   string
}

func (n named) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return n.client.Ask(ctx, n.call, req)
}

// DescribeClusterAt is DescribeCluster at a chosen node. It asks a broker that lacks this API for Metadata instead.
func (a *Client) DescribeClusterAt(ctx context.Context, node kmsg.Requestor, fenced Fenced) (*kmsg.DescribeClusterResponse, error) {
	cluster, err := a.clusterRequest(fenced != WithoutFenced).RequestWith(ctx, node)
	switch isUnsupported := errors.Is(err, errUnsupported); {
	case isUnsupported && fenced == FencedIfKnown:
		return a.DescribeClusterAt(ctx, node, WithoutFenced)
	case isUnsupported && fenced == WithoutFenced && !a.Controllers:
		cluster, err = clusterFromMetadata(ctx, node)
	}
	if err != nil {
		return nil, err
	}
	slices.SortFunc(cluster.Brokers, func(x, y kmsg.DescribeClusterResponseBroker) int { return int(x.NodeID) - int(y.NodeID) })
	return cluster, AnswerError(cluster.ErrorCode, cluster.ErrorMessage)
}

func clusterFromMetadata(ctx context.Context, node kmsg.Requestor) (*kmsg.DescribeClusterResponse, error) {
	resp, err := noTopics().RequestWith(ctx, node)
	if err != nil {
		return nil, err
	}
	cluster := kmsg.NewPtrDescribeClusterResponse()
	cluster.ControllerID = resp.ControllerID
	if resp.ClusterID != nil {
		cluster.ClusterID = *resp.ClusterID
	}
	for _, b := range ServingBrokers(resp) {
		cluster.Brokers = append(cluster.Brokers, kmsg.DescribeClusterResponseBroker{NodeID: b.NodeID, Host: b.Host, Port: b.Port, Rack: b.Rack})
	}
	return cluster, nil
}

// learnAddresses stores the nodes' addresses from a response that lists them. Brokers' addresses come only from
// Metadata, as for any client, because a proxy may rewrite no other response.
func (a *Client) learnAddresses(resp kmsg.Response) {
	addresses := map[int32]string{}
	if metadata, ok := resp.(*kmsg.MetadataResponse); ok {
		for _, b := range ServingBrokers(metadata) {
			addresses[b.NodeID] = joinAddress(b.Host, b.Port)
		}
	} else if cluster, ok := resp.(*kmsg.DescribeClusterResponse); ok && a.Controllers {
		for _, n := range cluster.Brokers {
			addresses[n.NodeID] = AddressOf(n)
		}
	} else {
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	a.addresses = addresses
}

// node returns the node with an id. Its address is empty if the cluster has not listed it.
func (a *Client) node(id int32) Node {
	a.mu.Lock()
	defer a.mu.Unlock()
	return Node{id, a.addresses[id], a}
}

// listNodes returns the sorted ids of the nodes, and that of the controller. It asks brokers for Metadata, because
// those before Kafka 2.8 lack DescribeCluster.
func (a *Client) listNodes(ctx context.Context) (ids []int32, controller int32, _ error) {
	if a.Controllers {
		cluster, err := a.DescribeCluster(ctx, WithoutFenced)
		if err != nil {
			return nil, -1, err
		}
		controller = cluster.ControllerID
	} else {
		resp, err := a.Metadata(ctx, "listNodes", []string{})
		if err != nil {
			return nil, -1, err
		}
		controller = resp.ControllerID
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	return slices.Sorted(maps.Keys(a.addresses)), controller, nil
}

// BrokerIDs are the ids of the brokers that serve clients, sorted.
func (a *Client) BrokerIDs(ctx context.Context) ([]int32, error) {
	ids, _, err := a.listNodes(ctx)
	return ids, err
}

// LeaveOutFenced says that a result for all brokers lacks those that are down. Kafka's scripts do not ask for them.
func (a *Client) LeaveOutFenced(ctx context.Context) {
	if a.AsKafka || a.Controllers {
		return
	}
	cluster, err := a.DescribeCluster(ctx, FencedIfKnown)
	if err != nil {
		a.LeaveOut("the brokers that are down are unknown", err)
		return
	}
	for _, broker := range cluster.Brokers {
		if broker.IsFenced {
			a.LeaveOut(fmt.Sprint("left out broker ", broker.NodeID), errors.New("it is down; start it, or retire it with ottla cluster unregister"))
		}
	}
}

// AskNode sends a request to the node with an id, and to no other.
func (a *Client) AskNode(ctx context.Context, id int32, call string, req kmsg.Request) (kmsg.Response, error) {
	resp, err := One(ctx, a.Nodes(), id, func(n Node) (kmsg.Response, error) { return n.Request(ctx, req) })
	if err != nil {
		return nil, fmt.Errorf("%s: %w", call, err)
	}
	return resp, nil
}

// Exception returns the name of the class that Kafka's Java clients throw for an error code. Some tools print that
// name, because scripts look for it.
func Exception(code int16) string {
	name := exceptions[code]
	if name == "" {
		for _, word := range strings.Split(strings.TrimSuffix(kerr.Name(code), "_EXCEPTION"), "_") {
			name += word[:1] + strings.ToLower(word[1:])
		}
		name += "Exception"
	}
	return "org.apache.kafka.common.errors." + name
}

// exceptions are the classes whose names do not follow from that of the error.
var exceptions = map[int16]string{
	-1: "UnknownServerException", 2: "CorruptRecordException", 7: "TimeoutException", 10: "RecordTooLargeException",
	11: "ControllerMovedException", 12: "OffsetMetadataTooLarge", 18: "RecordBatchTooLargeException", 29: "TopicAuthorizationException",
	30: "GroupAuthorizationException", 31: "ClusterAuthorizationException", 36: "TopicExistsException",
	40: "InvalidConfigurationException", 45: "OutOfOrderSequenceException", 46: "DuplicateSequenceException",
	49: "InvalidPidMappingException", 50: "InvalidTxnTimeoutException", 53: "TransactionalIdAuthorizationException",
	56: "KafkaStorageException", 58: "SaslAuthenticationException", 61: "DelegationTokenDisabledException",
	64: "UnsupportedByAuthenticationException", 65: "DelegationTokenAuthorizationException", 68: "GroupNotEmptyException",
	97: "PrincipalDeserializationException", 106: "FetchSessionTopicIdException", 128: "InvalidRegularExpression",
}

func JoinIDs(ids []int32) string {
	text := make([]string, len(ids))
	for i, id := range ids {
		text[i] = strconv.Itoa(int(id))
	}
	return strings.Join(text, ",")
}
