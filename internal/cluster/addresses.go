package cluster

import (
	"cmp"
	"fmt"
	"math"
	"net/netip"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
)

// remoteListener is the name of the listener that Options.Remote adds.
const remoteListener = "REMOTE"

// Remote gives each broker a second listener, for clients in containers or on other machines. The
// nodes and local clients keep to the first, because this machine may not resolve Host.
type Remote struct {
	Host string // advertised to those clients; empty for no such listener
	Bind string // the IP address to listen on; empty for all
}

var hostName = regexp.MustCompile(`^[0-9A-Za-z._-]+$`)

func (r Remote) check() error {
	ip, err := netip.ParseAddr(r.Host)
	if ip.IsUnspecified() || err != nil && !hostName.MatchString(r.Host) {
		return fmt.Errorf("clients cannot connect to the host %q; give a name or IP address without a port, such as host.docker.internal", r.Host)
	}
	if _, err := netip.ParseAddr(r.Bind); r.Bind != "" && err != nil {
		return fmt.Errorf("cannot bind %q; give an IP address of this machine", r.Bind)
	}
	return nil
}

// PerNodeError refuses a setting that would give several nodes one address or directory.
type PerNodeError struct{ Key string }

func (e PerNodeError) Error() string {
	return e.Key + " cannot be set for the whole cluster, because each node needs its own value"
}

func (o Options) sets(key string) bool {
	return slices.ContainsFunc(o.Settings, func(s Setting) bool { return s.Key == key })
}

// checkAddresses refuses the options with which the nodes could not listen or be found.
func (o Options) checkAddresses() error {
	ports := o.Brokers + max(o.Controllers, 1)
	if o.Remote.Host != "" {
		ports += o.Brokers
	}
	if highest := math.MaxUint16 - ports + 1; o.Port < 0 || o.Port > highest {
		return fmt.Errorf("port %d is out of range; use 1 to %d for a cluster of this size, or 0 for free ports", o.Port, highest)
	}
	for _, key := range []string{"listeners", "log.dirs", "metadata.log.dir"} {
		if o.sets(key) && o.Brokers+o.Controllers > 1 {
			return PerNodeError{key}
		}
	}
	switch {
	case o.sets("advertised.listeners") && o.Brokers > 1:
		return PerNodeError{"advertised.listeners"}
	case o.Remote.Host == "":
		return nil
	case o.sets("listeners") || o.sets("advertised.listeners"):
		return fmt.Errorf("the settings replace the listener for %s; give either the host or the listeners", o.Remote.Host)
	}
	return o.Remote.check()
}

// choosePorts reserves the ports of the brokers, the controllers and the remote listeners, in that order.
func (c *Cluster) choosePorts() (err error) {
	next := c.o.Port
	choose := func(host string) (addr string) {
		switch {
		case err != nil:
		case c.o.Memory != nil:
			addr = c.o.Memory.Reserve()
		case next > 0:
			addr = config.HostPort{Host: host, Port: next}.String()
			next++
			if !c.o.sets("listeners") { // a reservation could block the node's own listener
				err = c.ports.ReserveAddr(addr)
			}
		default:
			addr, err = c.ports.ReserveOn(host)
		}
		return addr
	}
	for _, n := range c.Nodes {
		if n.Broker {
			n.Addr = choose("127.0.0.1")
		}
	}
	for _, n := range c.Nodes {
		if n.Controller {
			n.ControllerAddr = choose("127.0.0.1")
		}
	}
	for _, n := range c.Nodes {
		if n.Broker && c.o.Remote.Host != "" {
			n.remoteBindAddr = choose(cmp.Or(c.o.Remote.Bind, "0.0.0.0"))
			n.RemoteAddr = config.HostPort{Host: c.o.Remote.Host, Port: split(n.remoteBindAddr).Port}.String()
		}
	}
	return err
}

// readAddresses takes the node's addresses from its configuration.
func (n *Node) readAddresses() {
	for _, l := range n.cfg.Listeners {
		if l.Name == remoteListener {
			n.remoteBindAddr = l.Addr()
			continue
		}
		if ip, _ := netip.ParseAddr(l.Host); l.Host == "" || ip.IsUnspecified() {
			l.Host = "127.0.0.1"
		}
		if n.cfg.IsControllerListener(l.Name) {
			n.ControllerAddr = l.Addr()
		} else {
			n.Addr = l.Addr()
		}
	}
	for _, l := range n.cfg.AdvertisedListeners {
		if l.Name == remoteListener {
			n.RemoteAddr = l.Addr()
		}
	}
}

// checkStoredAddresses refuses to move an existing cluster: its metadata log has the voters'
// addresses, and its certificate has the hosts.
func (c *Cluster) checkStoredAddresses() error {
	o, first := c.o, c.Nodes[0]
	var difference string
	switch {
	case o.RequirePort && o.Port != 0 && !o.sets("listeners") && split(first.Addr).Port != o.Port:
		difference = fmt.Sprintf("has the port %d, not %d", split(first.Addr).Port, o.Port)
	case o.Remote.Host != "" && o.Remote.Host != split(first.RemoteAddr).Host:
		difference = "has no listener for " + o.Remote.Host
	case o.Remote.Bind != "" && o.Remote.Bind != split(first.remoteBindAddr).Host:
		difference = fmt.Sprintf("binds %s, not %s", split(first.remoteBindAddr).Host, o.Remote.Bind)
	default:
		return nil
	}
	return fmt.Errorf("%s holds a cluster that %s: keep its addresses, or name another directory", o.Dir, difference)
}

// RemoteBootstrapServers is BootstrapServers for the clients of Options.Remote; empty without it.
func (c *Cluster) RemoteBootstrapServers() string {
	var list []string
	for _, n := range c.Nodes {
		if n.RemoteAddr != "" {
			list = append(list, n.RemoteAddr)
		}
	}
	return strings.Join(list, ",")
}

// OpenRemoteAddress returns the IP address on which the listeners of Options.Remote admit clients without
// a login; empty if there is none.
func (c *Cluster) OpenRemoteAddress() string {
	if c.security.SASL {
		return ""
	}
	return split(c.Nodes[0].remoteBindAddr).Host
}

// split takes apart an address of a node. An empty one has no host and the port 0.
func split(addr string) config.HostPort {
	u := url.URL{Host: addr}
	port, _ := strconv.Atoi(u.Port())
	return config.HostPort{Host: u.Hostname(), Port: port}
}
