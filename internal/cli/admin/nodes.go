package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/command"
	"github.com/ottla-io/ottla/internal/kerr"
)

// Tools that ask a certain node, or controllers through their own listener.

// endpoints of DescribeCluster, by the kind of node.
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

// DialWith is dial with the client's properties in another file, or in none.
func DialWith(ctx context.Context, s *command.Streams, cmd *cobra.Command, file string) (*Client, error) {
	servers, _ := Bootstrap(s, cmd)
	props, err := ReadClientFile(s.Err, file, cmp.Or(command.Text(cmd, "bootstrap-controller"), servers))
	if err != nil {
		return nil, err
	}
	if controllers := command.Text(cmd, "bootstrap-controller"); controllers != "" {
		return DialController(ctx, s, controllers, props)
	}
	return New(s, servers, props)
}

// DialController makes a client that asks the active controller, which one of those in the list names.
func DialController(ctx context.Context, s *command.Streams, list string, props map[string]string) (*Client, error) {
	a, err := New(s, list, props)
	if err != nil {
		return nil, err
	}
	a.Controllers = true
	cluster, err := a.DescribeCluster(ctx, false)
	if err != nil {
		a.Close()
		return nil, err
	}
	for _, n := range cluster.Brokers {
		address := AddressOf(n)
		if n.NodeID != cluster.ControllerID || slices.Equal(a.Seeds, []string{address}) {
			continue
		}
		a.Close()
		if a, err = New(s, address, props); err != nil {
			return nil, err
		}
		a.Controllers = true
	}
	return a, nil
}

func AddressOf(n kmsg.DescribeClusterResponseBroker) string {
	return net.JoinHostPort(n.Host, strconv.Itoa(int(n.Port)))
}

// DescribeCluster asks for the brokers, or for the controllers where they are asked; by id.
func (a *Client) DescribeCluster(ctx context.Context, fenced bool) (*kmsg.DescribeClusterResponse, error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	req.EndpointType, req.IncludeFencedBrokers = brokerEndpoints, fenced
	if a.Controllers {
		req.EndpointType = controllerEndpoints
	}
	answer, err := a.Ask(ctx, "listNodes", req)
	if err != nil {
		return nil, err
	}
	cluster := answer.(*kmsg.DescribeClusterResponse)
	slices.SortFunc(cluster.Brokers, func(x, y kmsg.DescribeClusterResponseBroker) int { return int(x.NodeID) - int(y.NodeID) })
	return cluster, AnswerError(cluster.ErrorCode, cluster.ErrorMessage)
}

// BrokerIDs are the ids of the brokers that serve clients, sorted.
func (a *Client) BrokerIDs(ctx context.Context) ([]int32, error) {
	cluster, err := a.DescribeCluster(ctx, false)
	if err != nil {
		return nil, err
	}
	ids := make([]int32, 0, len(cluster.Brokers))
	for _, n := range cluster.Brokers {
		ids = append(ids, n.NodeID)
	}
	return ids, nil
}

// AskNode sends a request to the node with an id, and to no other.
func (a *Client) AskNode(ctx context.Context, id int32, call string, req kmsg.Request) (kmsg.Response, error) {
	node := a.nodes[id]
	if node == nil {
		cluster, err := a.DescribeCluster(ctx, false)
		if err != nil {
			return nil, err
		}
		i := slices.IndexFunc(cluster.Brokers, func(n kmsg.DescribeClusterResponseBroker) bool { return n.NodeID == id })
		if i < 0 {
			return nil, fmt.Errorf("%s: the cluster has no node %d", call, id)
		}
		if node, err = New(a.Streams, AddressOf(cluster.Brokers[i]), a.Props); err != nil {
			return nil, err
		}
		node.Timeout = a.Timeout
		if a.nodes == nil {
			a.nodes = map[int32]*Client{}
		}
		a.nodes[id] = node
	}
	resp, err := node.Ask(ctx, call, req)
	if errors.As(err, new(errTimedOut)) {
		return nil, fmt.Errorf("%s timed out because node %d is not reachable at %s; start it, or check its advertised.listeners", call, id, node.Seeds[0])
	}
	return resp, err
}

// Exception is the name of the class that Kafka's clients throw for an error of the protocol: some tools print it
// where scripts can read it.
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

// WithClass is an error as Kafka's tools print it with its class.
func WithClass(err error) string {
	if e, ok := err.(Error); ok { //nolint:errorlint // never wrapped
		return Exception(e.Code) + ": " + e.Text
	}
	return err.Error()
}

func JoinIDs(ids []int32) string {
	text := make([]string, len(ids))
	for i, id := range ids {
		text[i] = strconv.Itoa(int(id))
	}
	return strings.Join(text, ",")
}
