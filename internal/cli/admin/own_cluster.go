package admin

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/ottla-io/ottla/internal/cli/command"
)

// This file keeps a login with its own cluster, which is the one at the addresses in the login's settings. Another
// address gets the login only after that cluster has listed it as one of its nodes. The cluster id cannot decide that,
// because a node reveals it only after the login.

// Login is a set of client settings, which may name its own cluster.
type Login struct {
	Props  map[string]string
	Origin string // for messages, such as "--source-config"
	WayOut string // what the user can do about a refusal
}

// OwnAddresses returns the list of addresses in client settings, or "".
func OwnAddresses(props map[string]string) string {
	return cmp.Or(props["bootstrap.servers"], props["bootstrap.controllers"])
}

// Admit returns those of the addresses that may get the login, and fails if there is none. It leaves the others out with a
// warning, because a list often has a broker that is down, and Kafka before 4.0 does not list such a broker.
func (l Login) Admit(ctx context.Context, s *command.Streams, addresses []string, areControllers bool) ([]string, error) {
	own := OwnAddresses(l.Props)
	if own == "" {
		return addresses, nil
	}
	named, _ := ParseBootstrap(own) // New reports the error
	unknown := without(addresses, named)
	if len(unknown) == 0 {
		return addresses, nil
	}
	listed, err := l.listOwnNodes(ctx, s, areControllers)
	unknown = without(unknown, listed)
	if len(unknown) == 0 {
		return addresses, nil
	}
	names := command.Printable(strings.Join(unknown, ","))
	reason := fmt.Sprintf("the client's settings in %s are for %s, and that cluster does not list %s", l.Origin, command.Printable(own), names)
	if err != nil {
		reason = fmt.Sprintf("the client's settings in %s are for %s, and that cluster could not be asked whether %s belongs to it (%v)",
			l.Origin, command.Printable(own), names, err)
	}
	admitted := without(addresses, unknown)
	if len(admitted) == 0 {
		return nil, fmt.Errorf("%s; %s", reason, l.WayOut)
	}
	fmt.Fprintf(s.Err, "Warning: only %s is used, because %s; %s.\n", command.Printable(strings.Join(admitted, ",")), reason, l.WayOut)
	return admitted, nil
}

// warnIfElsewhere names the addresses of a list that get a password without the check of Admit.
func (l Login) warnIfElsewhere(w io.Writer, list string) {
	named, _ := ParseBootstrap(l.Props["bootstrap.servers"])
	addresses, _ := ParseBootstrap(list) // the tool reports the error
	if others := without(addresses, named); len(named) > 0 && len(others) > 0 && l.Props["sasl.jaas.config"] != "" {
		fmt.Fprintf(w, "Warning: bootstrap.servers is ignored, because the command names another address, so the login of these settings goes to %s.\n",
			command.Printable(strings.Join(others, ",")))
	}
}

// listOwnNodes asks the login's own cluster for the addresses of its brokers or of its controllers.
func (l Login) listOwnNodes(ctx context.Context, s *command.Streams, wantsControllers bool) ([]string, error) {
	a, err := New(s, OwnAddresses(l.Props), l.Props)
	if err != nil {
		return nil, err
	}
	defer a.Close()
	a.Hurry = a.ShortWait()
	a.Controllers = l.Props["bootstrap.servers"] == ""
	if wantsControllers && !a.Controllers {
		return a.voterAddresses(ctx)
	}
	if _, _, err := a.listNodes(ctx); err != nil {
		return nil, err
	}
	return slices.Concat(a.candidates(), a.listedAddresses()), nil
}

func (a *Client) voterAddresses(ctx context.Context) (addresses []string, _ error) {
	log := kmsg.DescribeQuorumRequestTopic{Topic: "__cluster_metadata", Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}}}
	resp, err := (&kmsg.DescribeQuorumRequest{Topics: []kmsg.DescribeQuorumRequestTopic{log}}).RequestWith(ctx, a)
	if err != nil {
		return nil, err
	}
	for _, n := range resp.Nodes {
		for _, listener := range n.Listeners {
			addresses = append(addresses, joinAddress(listener.Host, int32(listener.Port)))
		}
	}
	return addresses, AnswerError(resp.ErrorCode, resp.ErrorMessage)
}

// without returns the addresses that are not among the others.
func without(addresses, others []string) []string {
	return slices.DeleteFunc(slices.Clone(addresses), func(address string) bool {
		return slices.ContainsFunc(others, func(other string) bool { return usualSpelling(other) == usualSpelling(address) })
	})
}

// usualSpelling returns an address in lower case, with localhost for 127.0.0.1 and ::1. It resolves no name, because
// clusters behind one proxy share an IP address and a port, and differ only in the host name of the TLS handshake.
func usualSpelling(address string) string {
	host, port, _ := net.SplitHostPort(address) // an invalid address stays as it is
	if host == "127.0.0.1" || host == "::1" {
		return "localhost:" + port
	}
	return strings.ToLower(address)
}
