package diagnosis

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/condition"
)

// Listener is a listener that the observer does not use, with the result of connecting to each broker's address for it.
type Listener struct {
	Name     string
	Attempts []Attempt
}

// Attempt is a TCP connection to one advertised address. Failure is nil if the connection was made.
type Attempt struct {
	condition.Endpoint
	Failure *Failure
}

func (l Listener) failed() []Attempt {
	return slices.DeleteFunc(slices.Clone(l.Attempts), func(a Attempt) bool { return a.Failure == nil })
}

// Gap says why the attempts prove nothing about a listener, or returns "" if they do. An address proves to be wrong only
// beside siblings that work, because a listener can be meant for another network than the observer's.
func (o *Observation) Gap(l Listener) string {
	failed := l.failed()
	// In a container, localhost leads only to that container's broker, while the host may map a port to each broker.
	isLocal := !slices.ContainsFunc(l.Attempts, func(a Attempt) bool { return !isLoopback(a.Address) })
	areBrokersRemote := slices.ContainsFunc(o.Nodes, func(n Node) bool { return n.ID != NoNode && !n.IsController && !isLoopback(n.Address) })
	switch {
	case len(failed) == 0:
		return ""
	case isLocal && areBrokersRemote:
		return fmt.Sprintf("the listener %s, whose addresses are localhost for another machine", l.Name)
	case 2*len(failed) > len(l.Attempts):
		return fmt.Sprintf("the listener %s, which this machine reaches on %d of %d brokers: %s %s",
			l.Name, len(l.Attempts)-len(failed), len(l.Attempts), failed[0].Address, failed[0].Failure)
	}
	return ""
}

func isLoopback(address string) bool {
	ip, err := netip.ParseAddrPort(address)
	return strings.HasPrefix(strings.ToLower(address), "localhost:") || (err == nil && ip.Addr().IsLoopback())
}

// listenerFindings covers the addresses that fail while the same listener works on other brokers. It leaves out a broker
// that the observer cannot reach by its own listener either.
func (o *Observation) listenerFindings() (all []Finding) {
	for _, l := range o.Listeners {
		failed := l.failed()
		for _, a := range failed {
			if o.Gap(l) != "" || !o.Responds(a.Broker) || o.isDown(a.Broker) {
				continue
			}
			all = append(all, Finding{
				Severity: Failing, Kind: listenerUnreachable, Node: &a.Broker, gist: "some clients cannot reach a broker",
				Title: fmt.Sprintf("Broker %d's address for the listener %s %s", a.Broker, l.Name, stepTexts[a.Failure.Step].result),
				Evidence: []string{
					a.Address + ": " + a.Failure.Detail,
					fmt.Sprintf("that listener takes connections from this machine on %d of %d brokers", len(l.Attempts)-len(failed), len(l.Attempts)),
					"its clients cannot use the partitions and groups that this broker leads",
				},
				Remedies: []string{"correct that listener in the broker's advertised.listeners and restart it; or repair the DNS name, the firewall or the proxy for that address"},
			})
		}
	}
	return all
}
