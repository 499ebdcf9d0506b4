package voterset

import (
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
)

// ControllerEndpoints returns a node's advertised controller listeners, in the order of
// controller.listener.names. A listener that is not in advertised.listeners is taken from
// listeners.
func ControllerEndpoints(n *config.Node) []Endpoint {
	var out []Endpoint
	for _, name := range n.ControllerListeners {
		found := false
		for _, list := range [][]config.Listener{n.AdvertisedListeners, n.Listeners} {
			for _, l := range list {
				if l.Name == name && !found {
					found = true
					host := l.Host
					if host == "" {
						host = "localhost"
					}
					out = append(out, Endpoint{l.Name, host, uint16(l.Port)})
				}
			}
		}
	}
	return out
}

// Endpoint is a listener of a node.
type Endpoint struct {
	Name string
	Host string
	Port uint16
}

// Address returns host:port.
func (e Endpoint) Address() string { return config.HostPort{Host: e.Host, Port: int(e.Port)}.String() }

// String returns the endpoint in the form NAME://host:port.
func (e Endpoint) String() string { return e.Name + "://" + e.Address() }

// HasListener reports whether one of the endpoints has the listener name, ignoring case.
func HasListener(endpoints []Endpoint, name string) bool {
	return slices.ContainsFunc(endpoints, func(e Endpoint) bool { return strings.EqualFold(e.Name, name) })
}

// sameEndpoints reports whether a and b hold the same endpoints, in any order.
func sameEndpoints(a, b []Endpoint) bool {
	return len(a) == len(b) && !slices.ContainsFunc(a, func(e Endpoint) bool { return !slices.Contains(b, e) })
}
