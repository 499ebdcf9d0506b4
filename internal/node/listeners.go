package node

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/logging"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/security"
	"github.com/ottla-io/ottla/internal/server"
)

// securityProtocols maps each security protocol to its id in the metadata log.
var securityProtocols = map[string]int16{config.Plaintext: 0, config.SSL: 1, config.SASLPlaintext: 2, config.SASLSSL: 3}

// Check reports the unsupported settings and the ports in use that would make Open fail. It does
// not look at the directories, so callers can use it before they format one.
func Check(e env.Env, cfg *config.Node) error {
	if err := checkStart(e, cfg); err != nil {
		return err
	}
	n := &Node{env: e, cfg: cfg, server: server.New(e, server.OptionsFrom(cfg)), addresses: map[string]string{}}
	if err := n.openSecurity(); err != nil {
		return err
	}
	err := n.listen()
	n.server.Close()
	n.security.Close()
	return err
}

// checkSupported rejects settings that Ottla cannot honour, such as Java classes.
func checkSupported(cfg *config.Node) error {
	errs := []error{cfg.CheckSupported(), security.CheckPrincipalBuilder(cfg)}
	if class := cfg.String("replica.selector.class"); class != "" && class != replica.RackAwareSelector {
		errs = append(errs, fmt.Errorf("replica.selector.class %s is not available; use %s", class, replica.RackAwareSelector))
	}
	if _, err := logging.ParseLevels(cfg.List("ottla.log.levels")); err != nil {
		errs = append(errs, fmt.Errorf("ottla.log.levels: %w", err))
	}
	if cfg.Bool("ottla.http.pprof.enable") && cfg.String("ottla.http.listener") == "" {
		errs = append(errs, errors.New("ottla.http.pprof.enable needs ottla.http.listener"))
	}
	return errors.Join(errs...)
}

// listen binds the ports of all listeners. The listeners read no requests until the node starts
// serving them.
func (n *Node) listen() error {
	for _, l := range n.cfg.Listeners {
		if err := n.openListener(l); err != nil {
			return err
		}
	}
	n.appliedConfig.Store(n.cfg)
	return nil
}

func (n *Node) openListener(l config.Listener) error {
	kind := server.OnBroker
	if n.cfg.IsControllerListener(l.Name) {
		kind = server.OnController
	}
	addr, err := n.server.Listen(l.Name, l.Addr(), kind)
	if err != nil {
		return fmt.Errorf("listener %s cannot listen on %s: %w", l.Name, l.Addr(), err)
	}
	n.openListeners = append(n.openListeners, l)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.addresses[l.Name] = addr
	return nil
}

// advertisedEndpoints returns the broker's advertised listeners.
func (n *Node) advertisedEndpoints() []image.Endpoint {
	var endpoints []image.Endpoint
	for _, l := range n.cfg.AdvertisedListeners {
		if !n.cfg.IsControllerListener(l.Name) {
			endpoints = append(endpoints, n.endpoint(l))
		}
	}
	return endpoints
}

// controllerEndpoints returns the controller listeners, with their advertised addresses if they
// have any.
func (n *Node) controllerEndpoints() []image.Endpoint {
	var endpoints []image.Endpoint
	for _, name := range n.cfg.ControllerListeners {
		if l, ok := findListener(slices.Concat(n.cfg.AdvertisedListeners, n.cfg.Listeners), name); ok {
			endpoints = append(endpoints, n.endpoint(l))
		}
	}
	return endpoints
}

func findListener(list []config.Listener, name string) (config.Listener, bool) {
	for _, l := range list {
		if l.Name == name {
			return l, true
		}
	}
	return config.Listener{}, false
}

// endpoint converts a listener to an endpoint. If the listener has no host, the endpoint gets the
// node's host name. If the listener has port 0, the endpoint gets the port that was actually bound.
func (n *Node) endpoint(l config.Listener) image.Endpoint {
	e := image.Endpoint{Name: l.Name, Host: l.Host, Port: uint16(l.Port), SecurityProtocol: securityProtocols[l.Protocol]}
	if e.Host == "" {
		e.Host = n.hostname
	}
	if e.Port == 0 {
		address := n.addresses[l.Name]
		p, _ := strconv.ParseUint(address[strings.LastIndexByte(address, ':')+1:], 10, 16)
		e.Port = uint16(p)
	}
	return e
}

// BootstrapAddresses returns a host:port for each listener that clients may bootstrap from. Those are
// a broker's advertised listeners, or the listeners of a dedicated controller.
func (n *Node) BootstrapAddresses() (addresses []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	endpoints := n.advertisedEndpoints()
	if n.asBroker == nil {
		endpoints = n.controllerEndpoints()
	}
	for _, e := range endpoints {
		addresses = append(addresses, config.Listener{Host: e.Host, Port: int(e.Port)}.Addr())
	}
	return addresses
}
