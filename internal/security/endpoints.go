package security

import (
	"cmp"
	"crypto/tls"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/security/refresh"
	"github.com/ottla-io/ottla/internal/security/sasl"
)

// Endpoints are the secured listeners of a node, by name. Any goroutine may read them.
type Endpoints struct {
	static      *config.Node
	credentials sasl.Credentials
	log         *slog.Logger
	caches      *refresh.Group
	started     bool
	byName      atomic.Pointer[map[string]*Endpoint]
}

// Endpoint is a listener name whose security protocol is not PLAINTEXT.
type Endpoint struct{ profile atomic.Pointer[Profile] }

// Open loads the certificates and login configurations that a node's settings name.
func Open(n *config.Node, credentials sasl.Credentials, log *slog.Logger) (*Endpoints, error) {
	e := &Endpoints{static: n, credentials: credentials, log: log, caches: refresh.NewGroup(log)}
	e.byName.Store(&map[string]*Endpoint{})
	err := e.Reconfigure(n)
	if e.started = true; err != nil {
		e.Close()
	}
	return e, err
}

// Close stops the renewal of tokens, keys and tickets.
func (e *Endpoints) Close() {
	if e != nil {
		e.caches.Keep()
	}
}

// Dependencies reports on the identity providers and KDCs that the node uses.
func (e *Endpoints) Dependencies() []refresh.Status {
	if e == nil {
		return nil
	}
	return e.caches.Statuses()
}

// All returns the endpoints by name. The map must not be changed.
func (e *Endpoints) All() map[string]*Endpoint {
	if e == nil {
		return nil
	}
	return *e.byName.Load()
}

// securedNames lists the listeners that a node serves or connects to, except plaintext ones.
func securedNames(n *config.Node) []string {
	names := map[string]bool{n.ControllerListeners[0]: true}
	for _, l := range n.Listeners {
		names[l.Name] = true
	}
	return slices.DeleteFunc(slices.Sorted(maps.Keys(names)), func(name string) bool {
		return cmp.Or(n.SecurityProtocol(name), config.Plaintext) == config.Plaintext
	})
}

// Validate says why the running node cannot switch to the security settings of next.
func (e *Endpoints) Validate(next *config.Node) error {
	for _, name := range securedNames(next) {
		old := e.All()[name].Profile()
		if old != nil && maps.Equal(old.settings, securitySettings(next, name)) {
			continue
		}
		p, err := e.newProfile(next, name, slog.New(slog.DiscardHandler))
		if err == nil {
			err = checkTrustStore(next, name)
		}
		if err == nil && old != nil && old.Store != nil && p.Store != nil {
			err = old.Store.CheckSuccessor(p.Store, name == next.InterBrokerListener)
		}
		if err != nil {
			return fmt.Errorf("listener %s: %w", name, err)
		}
	}
	return nil
}

// Reconfigure makes new connections use the settings of next. After an error nothing has changed.
// Calls must not overlap.
func (e *Endpoints) Reconfigure(next *config.Node) (err error) {
	profiles := map[string]*Profile{}
	for _, name := range securedNames(next) {
		p := e.All()[name].Profile()
		if p == nil || !maps.Equal(p.settings, securitySettings(next, name)) {
			if p, err = e.newProfile(next, name, e.log.With("listener", name)); err != nil {
				return fmt.Errorf("listener %s: %w", name, err)
			}
		} else if p.Store != nil {
			p.Store.Refresh() // setting a location to its current value is Kafka's way to reload
		}
		profiles[name] = p
	}
	endpoints := map[string]*Endpoint{}
	var leases []*refresh.Lease
	for name, p := range profiles {
		leases = append(leases, p.lease)
		if endpoints[name] = e.All()[name]; endpoints[name] == nil {
			endpoints[name] = new(Endpoint)
		}
		endpoints[name].profile.Store(p)
	}
	e.byName.Store(&endpoints)
	e.caches.Keep(leases...)
	return nil
}

// securitySettings collects the given settings that a listener's profile can depend on.
func securitySettings(n *config.Node, listener string) map[string]string {
	settings := map[string]string{}
	for _, e := range n.Originals() {
		d := config.BrokerDef(e.Key)
		if d != nil && d.IsSecurity() && (d.Name == e.Key || strings.HasPrefix(e.Key, config.ListenerKey(listener, ""))) {
			settings[e.Key] = e.Value
		}
	}
	return settings
}

// Profile returns the current configuration; nil for the nil Endpoint of a plaintext listener.
func (e *Endpoint) Profile() *Profile {
	if e == nil {
		return nil
	}
	return e.profile.Load()
}

// ServerTLS returns the configuration to listen with, which follows later changes; nil without TLS.
func (e *Endpoint) ServerTLS() *tls.Config {
	if e == nil || e.Profile().Store == nil {
		return nil
	}
	return &tls.Config{GetConfigForClient: func(*tls.ClientHelloInfo) (*tls.Config, error) {
		p := e.Profile()
		return p.Store.Server(p.clientAuth), nil
	}}
}

// ClientTLS returns the configuration for a connection to another node; nil without TLS.
func (e *Endpoint) ClientTLS(host string) *tls.Config {
	if p := e.Profile(); p != nil && p.Store != nil {
		return p.Store.Client(host)
	}
	return nil
}

// Login starts an authentication with another node; step is nil without SASL.
func (e *Endpoint) Login(host string) (mechanism string, step sasl.ClientStep) {
	if p := e.Profile(); p != nil && p.login != nil {
		return p.loginMechanism, p.login(host)
	}
	return "", nil
}

// LogsInWith reports whether the node's current settings make it log in to other nodes with a user's SCRAM credential.
func (e *Endpoints) LogsInWith(mechanism, user string) bool {
	for _, endpoint := range e.All() {
		if p := endpoint.Profile(); user != "" && p.scramUser == user && p.loginMechanism == mechanism {
			return true
		}
	}
	return false
}
