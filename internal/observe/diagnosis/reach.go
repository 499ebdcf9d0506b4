package diagnosis

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/observe/explain"
)

// stepTexts has two texts for each step that can fail: the end of a sentence about the address, and a remedy.
var stepTexts = map[Step]struct{ result, remedy string }{
	Name:       {"has a host name that does not resolve here", "check the host name, and this machine's DNS"},
	Connection: {"takes no connection from here", "check that the node runs and listens on that address, and that no firewall is in the way"},
	TLS: {"fails the TLS handshake", "renew a certificate that has expired or lacks this host name; " +
		"otherwise check security.protocol, the truststore and the keystore in the file of --command-config"},
	Protocol: {"closes the connection", "give --command-config a file with this listener's security.protocol; the node's log says why it closes"},
	Login:    {"fails the login", "check security.protocol, sasl.mechanism and the credentials in the file of --command-config; each SCRAM mechanism has its own"},
	Response: {"does not respond", "check that no firewall drops the packets, then its process and its log: it may be frozen, overloaded or at max.connections, " +
		"and a broker that starts serves nobody until an active controller has admitted it"},
}

// reachFindings covers the brokers, and the addresses that the user has named, to which the observer cannot get through.
func (o *Observation) reachFindings() (all []Finding) {
	better, reports := o.BetterListener(), o.Reports()
	if better != nil {
		all = append(all, o.otherListenerFinding(better))
	}
	for _, n := range o.Nodes {
		switch {
		case better != nil && o.isCutOff(n):
		case n.ID == NoNode && n.IsNamed && n.Failure != nil:
			all = append(all, unreachableAddress(n, o.IsBlind()))
		case n.ID == NoNode, n.IsController, o.isDown(n.ID): // other rules cover these
		case n.Failure != nil && n.Failure.Step == Protocol && reports[n.ID].Has(condition.BrokerReplaced): // it closes connections on purpose
		case n.Failure != nil:
			all = append(all, o.unreachableBroker(n))
		case better == nil: // in a container, another broker's mapped port can be this one's own
			all = append(all, o.misdirected(n)...)
		}
	}
	return all
}

func (o *Observation) isDown(broker int32) bool {
	if o.Image == nil {
		return false
	}
	b := o.Image.Cluster.Broker(broker)
	return b == nil || b.Fenced
}

func unreachableAddress(n Node, isBlind bool) Finding {
	texts := stepTexts[n.Failure.Step]
	f := Finding{
		Severity: Risk, Kind: unreachable, Title: fmt.Sprintf("The address %s %s", n.Address, texts.result),
		Evidence: []string{n.Failure.Detail}, Remedies: []string{texts.remedy},
	}
	if !isBlind {
		return f
	}
	f.Severity = Unknown
	if n.IsController && n.Failure.Step == Protocol {
		f.Remedies = append(f.Remedies, "until a controller has loaded the ACLs, it also disconnects each principal that super.users lacks. "+
			`Look for "is not in super.users" in its log: the quorum cannot form unless the nodes' own principals are there`)
	}
	if !n.IsController && (n.Failure.Step == Response || n.Failure.Step == Connection) {
		hostAndColon := strings.TrimRight(n.Address, "0123456789")
		f.Remedies = append(f.Remedies, "if the nodes run, ask the controllers; the next command assumes this host and their usual port")
		f.Next = []string{"health", "--bootstrap-controller", hostAndColon + "9093"}
	}
	return f
}

func (o *Observation) unreachableBroker(n Node) Finding {
	texts := stepTexts[n.Failure.Step]
	f := Finding{
		Severity: Degraded, Kind: unreachable, Node: &n.ID, Title: fmt.Sprintf("Broker %d %s", n.ID, texts.result),
		Evidence: []string{n.Failure.Detail}, Remedies: []string{texts.remedy}, Next: []string{"explain", "broker", fmt.Sprint(n.ID)},
	}
	if n.Address != "" {
		f.Evidence = append(f.Evidence, "it is not fenced, so the cluster sends clients to its advertised address, "+n.Address)
	}
	if o.Census != nil && o.Census.Brokers[n.ID] != nil && o.Census.Brokers[n.ID].Leaders > 0 {
		f.Severity = Outage
		f.Evidence = append(f.Evidence, fmt.Sprintf("partitions that it leads: %d", o.Census.Brokers[n.ID].Leaders))
		f.affects(ledBy(n.ID))
	}
	if o.lacksController() {
		f.Evidence = append(f.Evidence, "without an active controller, a broker that has stopped is not fenced either")
	} else if n.Failure.Step == Name || n.Failure.Step == Connection {
		f.Remedies = append(f.Remedies, "if it runs and clients cannot use that address, correct advertised.listeners of this broker, and restart it")
		f.Next = []string{"cluster", "list-endpoints"}
	}
	for _, other := range o.Nodes {
		if self := other.Self(); self != nil && self.NodeID == n.ID && !other.IsController {
			f.Title = fmt.Sprintf("Broker %d runs, but its address %s", n.ID, texts.result)
			f.Evidence = append(f.Evidence, "the same broker does respond at "+other.Address)
			slices.Reverse(f.Remedies) // the broker runs, so its advertised address is the likelier cause
			break
		}
	}
	return f
}

// misdirected finds an advertised address that leads to another broker. An Ottla broker names itself in its report. A Kafka
// broker does not, so on Kafka the mistake shows only if two brokers advertise the same address.
func (o *Observation) misdirected(n Node) []Finding {
	var evidence string
	first := slices.IndexFunc(o.Nodes, func(other Node) bool { return other.Address == n.Address && other.ID != NoNode && !o.isDown(other.ID) })
	switch self := n.Self(); {
	case self != nil && self.NodeID != n.ID:
		evidence = fmt.Sprintf("node %d responds at %s", self.NodeID, n.Address)
	case self == nil && n.Address != "" && o.Nodes[first].ID != n.ID:
		evidence = fmt.Sprintf("broker %d advertises %s too", o.Nodes[first].ID, n.Address)
	default:
		return nil
	}
	f := Finding{
		Severity: Outage, Kind: wrongNode, Node: &n.ID, Title: fmt.Sprintf("Broker %d advertises an address that is not its own", n.ID),
		Evidence: []string{evidence}, Remedies: []string{explain.AddressCure.String()},
		Next: []string{"cluster", "list-endpoints"},
	}
	f.affects(ledBy(n.ID))
	return []Finding{f}
}
