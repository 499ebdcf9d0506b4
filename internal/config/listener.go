package config

import (
	"errors"
	"fmt"
	"maps"
	"net"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// Security protocols of a listener.
const (
	Plaintext     = "PLAINTEXT"
	SSL           = "SSL"
	SASLPlaintext = "SASL_PLAINTEXT"
	SASLSSL       = "SASL_SSL"
)

// Listener is one entry of listeners or advertised.listeners. An empty host means every interface.
type Listener struct {
	Name     string
	Host     string
	Port     int
	Protocol string
}

// Addr is host:port as net.Listen takes it.
func (l Listener) Addr() string { return net.JoinHostPort(l.Host, strconv.Itoa(l.Port)) }

func (l Listener) String() string { return l.Name + "://" + l.Addr() }

// HostPort is a network address.
type HostPort struct {
	Host string
	Port int
}

func (h HostPort) String() string { return net.JoinHostPort(h.Host, strconv.Itoa(h.Port)) }

// Voter is one entry of controller.quorum.voters.
type Voter struct {
	ID int32
	HostPort
}

// ParseHostPort reads host:port, the host of IPv6 in brackets.
func ParseHostPort(s string) (HostPort, error) {
	host, port, err := net.SplitHostPort(Trim(s))
	if err != nil {
		return HostPort{}, fmt.Errorf("%q is not host:port", s)
	}
	p, err := strconv.Atoi(port)
	if err != nil || p < 0 || p > 65535 {
		return HostPort{}, fmt.Errorf("%q has no port between 0 and 65535", s)
	}
	return HostPort{host, p}, nil
}

// ParseVoters reads id@host:port entries.
func ParseVoters(items []string) ([]Voter, error) {
	var out []Voter
	for _, item := range items {
		id, addr, _ := strings.Cut(item, "@")
		n, err := strconv.ParseInt(id, 10, 32)
		if err != nil || n < 0 {
			return nil, fmt.Errorf("controller.quorum.voters: %q does not begin with a node id; write ID@HOST:PORT", item)
		}
		hp, err := ParseHostPort(addr)
		if err != nil {
			return nil, fmt.Errorf("controller.quorum.voters: %q has no valid address; write ID@HOST:PORT", item)
		}
		if slices.ContainsFunc(out, func(v Voter) bool { return v.ID == int32(n) }) {
			return nil, fmt.Errorf("node id %d appears twice in controller.quorum.voters", n)
		}
		out = append(out, Voter{int32(n), hp})
	}
	return out, nil
}

// listenerSyntax is Kafka's, in which an IPv6 address needs no brackets.
var listenerSyntax = regexp.MustCompile(`^([^\n\r\x{85}\x{2028}\x{2029}]*)://\[?([0-9a-zA-Z%._:-]*)\]?:(-?[0-9]+)$`)

func parseListener(s string) (Listener, error) {
	if name, _, ok := strings.Cut(s, "://"); !ok || Trim(name) == "" {
		return Listener{}, fmt.Errorf("listener %s has no name; write NAME://host:port", s)
	}
	m := listenerSyntax.FindStringSubmatch(s)
	_, addr, _ := strings.Cut(s, "://")
	if m != nil {
		addr = net.JoinHostPort(m[2], m[3])
	}
	hp, err := ParseHostPort(addr)
	if err == nil && m == nil {
		err = errors.New("a host has only ASCII letters, digits and -%._:, and a port only digits")
	}
	if err != nil {
		return Listener{}, fmt.Errorf("listener %s has an invalid address: %w", s, err)
	}
	return Listener{Name: Upper(m[1]), Host: hp.Host, Port: hp.Port}, nil
}

// securityProtocols is listener.security.protocol.map. Without that setting a controller listener is
// plaintext, unless any listener is named after a secure protocol (KIP-631).
func (n *Node) securityProtocols() (map[string]string, error) {
	written := map[string]string{}
	for _, item := range splitMap(n.String(protocolMapKey)) {
		colon := strings.LastIndexByte(item, ':')
		written[Trim(item[:max(colon, 0)])] = Upper(Trim(item[colon+1:]))
	}
	m, spellings := map[string]string{}, map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(written)) {
		protocol := written[name]
		if name == "" || protocol != Plaintext && !isSecure(protocol) {
			return nil, n.problem(protocolMapKey, "%s: security protocol %q is unknown; "+
				"write NAME:PROTOCOL with one of PLAINTEXT, SSL, SASL_PLAINTEXT, SASL_SSL", protocolMapKey, protocol)
		}
		if other, ok := spellings[Upper(name)]; ok {
			return nil, n.problem(protocolMapKey, "%s has both %s and %s, which are one listener: remove one", protocolMapKey, other, name)
		}
		m[Upper(name)], spellings[Upper(name)] = protocol, name
	}
	_, given := n.originals[protocolMapKey]
	if !given && !slices.ContainsFunc(slices.Concat(n.ControllerListeners, n.List("listeners")), func(item string) bool {
		name, _, _ := strings.Cut(item, ":")
		return isSecure(Upper(name))
	}) {
		for _, name := range n.ControllerListeners {
			m[name] = Plaintext
		}
	}
	return m, nil
}

func isSecure(protocol string) bool {
	return protocol == SSL || protocol == SASLPlaintext || protocol == SASLSSL
}

func (n *Node) deriveControllerListeners() []error {
	for _, name := range n.List("controller.listener.names") {
		n.ControllerListeners = append(n.ControllerListeners, Upper(name))
	}
	return nil
}

func (n *Node) checkProtocols() []error {
	if _, err := n.securityProtocols(); err != nil {
		return []error{err}
	}
	return nil
}

// parseListeners reads names, hosts and ports.
func (n *Node) parseListeners() []error {
	var problems []error
	parse := func(key string) []Listener {
		var out []Listener
		for _, item := range n.List(key) {
			l, err := parseListener(item)
			if err == nil && slices.ContainsFunc(out, func(o Listener) bool { return o.Name == l.Name }) {
				err = fmt.Errorf("%s uses the name %s twice; rename one listener", key, l.Name)
			}
			if err != nil {
				problems = append(problems, n.problem(key, "%w", err))
				continue
			}
			out = append(out, l)
		}
		return out
	}
	n.Listeners = parse("listeners")
	n.AdvertisedListeners = parse("advertised.listeners")
	return problems
}

// giveProtocols gives each listener its security protocol.
func (n *Node) giveProtocols() []error {
	protocols, err := n.securityProtocols()
	if err != nil {
		return []error{err}
	}
	var problems []error
	give := func(key string, listeners []Listener) {
		for i, l := range listeners {
			if listeners[i].Protocol = protocols[l.Name]; protocols[l.Name] == "" {
				problems = append(problems, n.problem(key, "listener %s has no security protocol; add it to %s", l.Name, protocolMapKey))
			}
		}
	}
	give("listeners", n.Listeners)
	give("advertised.listeners", n.AdvertisedListeners)
	for _, name := range n.ControllerListeners {
		if protocols[name] == "" && !n.HasRole(RoleController) {
			problems = append(problems, n.problem("controller.listener.names", "the broker cannot tell how to connect to controller listener %s: add it to %s", name, protocolMapKey))
		}
	}
	return problems
}

// checkListeners compares the listeners with one another and with the node's roles.
func (n *Node) checkListeners() []error {
	var problems []error
	for i, l := range n.Listeners {
		for _, o := range n.Listeners[:i] {
			if l.Port == o.Port && l.Port != 0 && sameInterface(l.Host, o.Host) {
				problems = append(problems, n.problem("listeners", "listeners uses port %d twice; give each listener its own port", l.Port))
			}
		}
	}
	brokers := n.brokerListeners()
	controllers := len(n.Listeners) - len(brokers)
	switch {
	case n.HasRole(RoleController) && controllers == 0:
		problems = append(problems, n.problem("listeners", "this controller has no controller listener; "+
			"add one of controller.listener.names to listeners"))
	case !n.HasRole(RoleController) && controllers > 0:
		problems = append(problems, n.problem("controller.listener.names", "a node without the controller role cannot have a "+
			"controller listener; remove the names in controller.listener.names from listeners"))
	case n.HasRole(RoleBroker) && len(brokers) == 0:
		problems = append(problems, n.problem("listeners", "this broker has no listener for clients; "+
			"add one to listeners whose name is not in controller.listener.names"))
	}
	return problems
}

// brokerListeners are the names of the listeners that are not the controller's.
func (n *Node) brokerListeners() (names []string) {
	for _, l := range n.Listeners {
		if !n.IsControllerListener(l.Name) {
			names = append(names, l.Name)
		}
	}
	return names
}

// deriveTold finds out what clients are told, and which listener brokers use among themselves.
func (n *Node) deriveTold() []error {
	return append(n.deriveAdvertised(), n.deriveInterBroker(n.brokerListeners())...)
}

func (n *Node) deriveAdvertised() []error {
	var problems []error
	_, given := n.originals["advertised.listeners"]
	for _, a := range n.AdvertisedListeners {
		switch {
		case a.Host == "0.0.0.0" || a.Host == "::":
			problems = append(problems, n.problem("advertised.listeners", "advertised.listeners: clients cannot connect to %s; "+
				"advertise a host name or an address of this node", a.Host))
		case n.listener(a.Name) == nil:
			problems = append(problems, n.problem("advertised.listeners", "advertised.listeners names %s, which listeners=%s lacks; "+
				"add it there, or remove it", a.Name, n.String("listeners")))
		}
	}
	for _, l := range n.Listeners {
		if slices.ContainsFunc(n.AdvertisedListeners, func(a Listener) bool { return a.Name == l.Name }) {
			continue
		}
		if given && !n.IsControllerListener(l.Name) {
			continue // listens, but is told to nobody
		}
		switch wildcard := l.Host == "0.0.0.0" || l.Host == "::"; {
		case (wildcard || l.Host == "") && n.IsControllerListener(l.Name):
			l.Host, l.Port = n.defaultControllerAddress(l, n.List("controller.quorum.voters"))
		case wildcard:
			problems = append(problems, errors.New("a listener on 0.0.0.0 would be advertised with that address, "+
				"to which clients cannot connect; give it a host name in advertised.listeners"))
		}
		n.AdvertisedListeners = append(n.AdvertisedListeners, l)
	}
	return problems
}

// defaultControllerAddress returns what to advertise for a controller listener on all interfaces. For the first one, that
// is the node's entry in controller.quorum.voters, by which the others know it. An empty host stands for the machine's name.
func (n *Node) defaultControllerAddress(l Listener, quorum []string) (host string, port int) {
	voters, _ := ParseVoters(quorum) // deriveQuorum reports the error
	for _, v := range voters {
		if v.ID == n.NodeID && l.Name == n.ControllerListeners[0] && v.Host != "0.0.0.0" && v.Host != "::" {
			return v.Host, v.Port
		}
	}
	return "", l.Port
}

func (n *Node) deriveInterBroker(brokerListeners []string) []error {
	if !n.HasRole(RoleBroker) {
		return nil
	}
	name := Upper(n.String("inter.broker.listener.name"))
	if _, both := n.originals["security.inter.broker.protocol"]; both && name != "" {
		return []error{n.problem("security.inter.broker.protocol", "security.inter.broker.protocol would have no effect beside inter.broker.listener.name: remove one of them")}
	}
	if name == "" {
		protocol := Upper(n.String("security.inter.broker.protocol"))
		i := slices.IndexFunc(n.Listeners, func(l Listener) bool {
			return l.Name == protocol && slices.Contains(brokerListeners, l.Name)
		})
		if i < 0 {
			return []error{n.problem("inter.broker.listener.name", "the inter-broker listener %s is not advertised; "+
				"set inter.broker.listener.name to one of %s", protocol, strings.Join(brokerListeners, ","))}
		}
		name = n.Listeners[i].Name
	}
	if protocols, err := n.securityProtocols(); err == nil && protocols[name] == "" {
		return []error{n.problem("inter.broker.listener.name", "inter.broker.listener.name %s has no security protocol; add it to %s",
			name, protocolMapKey)}
	}
	if !slices.Contains(brokerListeners, name) {
		return []error{n.problem("inter.broker.listener.name", "the inter-broker listener %s is not advertised; "+
			"set inter.broker.listener.name to one of %s", name, strings.Join(brokerListeners, ","))}
	}
	n.InterBrokerListener = name
	return nil
}

// IsControllerListener reports whether controller.listener.names holds the name.
func (n *Node) IsControllerListener(name string) bool {
	return slices.Contains(n.ControllerListeners, name)
}

func (n *Node) listener(name string) *Listener {
	for i := range n.Listeners {
		if n.Listeners[i].Name == name {
			return &n.Listeners[i]
		}
	}
	return nil
}

// sameInterface reports whether two hosts on one port would collide: not so for an IPv4 and an IPv6 literal.
func sameInterface(a, b string) bool {
	ipA, ipB := net.ParseIP(a), net.ParseIP(b)
	return ipA == nil || ipB == nil || (ipA.To4() == nil) == (ipB.To4() == nil)
}

// LoadListeners returns a Node that has only its id and its listeners, for a tool that may be given
// a part of a controller's configuration.
func LoadListeners(id int32, properties map[string]string) (*Node, error) {
	n := &Node{NodeID: id, ControllerListeners: splitList(Upper(properties["controller.listener.names"]))}
	var listenersErr, advertisedErr error
	n.Listeners, listenersErr = listenersIn(properties, "listeners")
	n.AdvertisedListeners, advertisedErr = listenersIn(properties, "advertised.listeners")
	if err := errors.Join(listenersErr, advertisedErr); err != nil {
		return nil, err
	}
	for _, name := range n.ControllerListeners {
		switch l := n.listener(name); {
		case l == nil:
			return nil, fmt.Errorf("listeners lacks the controller listener %s", name)
		case l.Host == "" || l.Host == "0.0.0.0" || l.Host == "::":
			l.Host, l.Port = n.defaultControllerAddress(*l, splitList(properties["controller.quorum.voters"]))
		}
	}
	return n, nil
}

func listenersIn(properties map[string]string, key string) (list []Listener, _ error) {
	for _, item := range splitList(properties[key]) {
		l, err := parseListener(item)
		if err != nil {
			return nil, fmt.Errorf("%s: %w", key, err)
		}
		list = append(list, l)
	}
	return list, nil
}
