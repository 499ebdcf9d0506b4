package config

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

const protocolMapKey = "listener.security.protocol.map"

// Listening is what a node's listeners follow: the file, and the dynamic settings that Kafka applies
// to them. A listener of the file takes only its key store, its trust store and its connection
// limits from the dynamic settings. A listener that was added at run time takes everything.
type Listening struct {
	*Node
	// Unusable are the listeners with a stored security setting that cannot be resolved or parsed.
	// Node lacks that setting, so they must not serve with it.
	Unusable map[string]error
	// Skipped says why stored listeners or connection limits were left out.
	Skipped []error
	// BadLimits is the entry of Skipped about connection limits, or nil.
	BadLimits error
}

// Listening separates the dynamic settings by listener, so that a bad one affects no other listener.
func (l Layers) Listening() Listening {
	s := Listening{Node: l.Node, Unusable: map[string]error{}}
	effective := l.Effective()
	if l.Node.HasRole(RoleBroker) {
		s.takeListeners(l, effective)
	}
	limits := func(key string) bool { return strings.HasPrefix(key, "max.connection") || isListenerLimit(key) }
	if next, err := s.with(effective, limits).rederived(); err == nil {
		s.Node = next
	} else {
		s.BadLimits = err
		s.Skipped = append(s.Skipped, err)
	}
	s.Node = s.clone()
	for _, name := range s.ListenerNames() {
		s.takeSecurity(l, name)
	}
	return s
}

// takeListeners applies the stored list of listeners. If that contradicts the file, no listener of
// the file may be more open than the stored settings say.
func (s *Listening) takeListeners(l Layers, effective *Node) {
	_, err := l.Parse(BrokerLevel, "listeners")
	stored, hasList := l.Broker["listeners"]
	next, invalid := s.with(effective, func(key string) bool { return key == "listeners" || key == protocolMapKey }).rederived()
	if !hasList || err == nil {
		if err = invalid; err == nil {
			err = l.Node.CheckListenerChange(next)
		}
	}
	if err == nil {
		s.Node = next
		return
	}
	s.Skipped = append(s.Skipped, fmt.Errorf("listeners and %s: %w", protocolMapKey, err))
	protocols, _ := effective.securityProtocols()
	for _, own := range l.Node.Listeners {
		listed := slices.ContainsFunc(splitList(stored), func(item string) bool { return strings.HasPrefix(Upper(item), own.Name+"://") })
		advertised := slices.ContainsFunc(l.Node.AdvertisedListeners, func(a Listener) bool { return a.Name == own.Name })
		switch protocol := protocols[own.Name]; {
		case protocol != "" && protocol != Plaintext && !strings.Contains(own.Protocol, strings.TrimSuffix(protocol, "_PLAINTEXT")):
			s.Unusable[own.Name] = fmt.Errorf("the dynamic %s makes it %s, but the file makes it %s", protocolMapKey, protocol, own.Protocol)
		case hasList && !listed && !advertised:
			s.Unusable[own.Name] = fmt.Errorf("the dynamic listeners, which may have removed it, cannot be applied: %w", err)
		}
	}
}

// takeSecurity applies the stored TLS and SASL settings of one listener.
func (s *Listening) takeSecurity(l Layers, listener string) {
	added := !slices.Contains(l.Node.ListenerNames(), listener)
	for _, key := range slices.Sorted(maps.Keys(l.Broker)) {
		d, target := BrokerDef(key), key
		switch {
		case d == nil || !d.IsSecurity() || !added && !isStoreKey(d.Name):
			continue
		case d.Name == key:
			// The prefix keeps the setting away from the file's listeners.
			target = ListenerKey(listener, key)
			_, overridden := l.Lookup(target)
			if overridden || !added || l.checkPlace(BrokerLevel, key) != nil || key == "ssl.client.auth" && s.SecurityProtocol(listener) == SASLSSL {
				continue
			}
		case !BelongsTo(key, listener):
			continue
		}
		if value, err := l.Value(BrokerLevel, key); err == nil {
			s.values[target], s.originals[target] = value, Entry{Key: target, Value: value}
		} else {
			s.Unusable[listener] = errors.Join(s.Unusable[listener], fmt.Errorf("%s: %w", key, err))
		}
	}
}

// isStoreKey reports whether a setting describes a key store or a trust store.
func isStoreKey(name string) bool {
	return name == "ssl.key.password" || strings.HasPrefix(name, "ssl.keystore.") || strings.HasPrefix(name, "ssl.truststore.")
}

// NotApplied says why a setting that a node may have stored is not in force on the listeners of its
// file. It is empty if the setting is.
func (n *Node) NotApplied(key string) string {
	d := BrokerDef(key)
	switch {
	case !n.HasRole(RoleBroker) && (key == "listeners" || key == protocolMapKey):
		return "a controller takes its listeners only from its file"
	case !isListenerSecurity(key):
	case d.Name == key || slices.ContainsFunc(n.ListenerNames(), func(name string) bool { return BelongsTo(key, name) }):
		return "listeners of the properties file take only key and trust stores from the dynamic settings; set it in the file and restart"
	}
	return ""
}

// isListenerSecurity reports whether a key is a TLS or SASL setting that a listener of the properties
// file takes only from that file.
func isListenerSecurity(key string) bool {
	d := BrokerDef(key)
	return d != nil && d.IsSecurity() && !isStoreKey(d.Name)
}

// DecidesAccess reports whether a key is one of isListenerSecurity that can change who gets in. The others only
// say when a node renews its own login.
func DecidesAccess(key string) bool {
	if !isListenerSecurity(key) {
		return false
	}
	renewal := []string{"sasl.kerberos.min.time.before.relogin", "sasl.kerberos.ticket.renew.", "sasl.login.refresh."}
	return !slices.ContainsFunc(renewal, func(prefix string) bool { return strings.HasPrefix(BrokerDef(key).Name, prefix) })
}

// checkApplies fails if a new dynamic value is for a listener of the file, which would go on with
// another one. For example, a user who was taken out of a JAAS entry would still log in.
func (n *Node) checkApplies(key, value string) error {
	if inFile, _ := n.Lookup(key); !DecidesAccess(key) || value == inFile {
		return nil
	}
	for _, name := range n.ListenerNames() {
		if BelongsTo(key, name) || n.inherits(name, key) {
			return fmt.Errorf("%s would have no effect on listener %s, which takes only its key store and trust store from the dynamic settings; "+
				"change the setting in the node's properties file, and restart the node", key, name)
		}
	}
	return nil
}

// inherits reports whether a listener uses a TLS or SASL setting that has no prefix.
func (n *Node) inherits(listener, key string) bool {
	_, hasOwn := n.Given(ListenerKey(listener, key))
	protocol := n.SecurityProtocol(listener)
	switch {
	case hasOwn || BrokerDef(key).Name != key:
		return false
	case isSASLKey(key):
		return strings.HasPrefix(protocol, "SASL_")
	case strings.HasPrefix(key, "ssl."):
		return strings.HasSuffix(protocol, SSL)
	}
	return false
}

// ListenerNames lists the listeners that a node serves, and the one through which it reaches the
// controllers.
func (n *Node) ListenerNames() []string {
	names := []string{n.ControllerListeners[0]}
	for _, l := range n.Listeners {
		names = append(names, l.Name)
	}
	return unique(names)
}

// with returns a copy of n in which the selected keys are as in other.
func (n *Node) with(other *Node, selected func(key string) bool) *Node {
	c := n.clone()
	for key := range n.originals {
		if selected(key) {
			delete(c.originals, key)
			delete(c.values, key)
		}
	}
	for key, value := range other.values {
		if selected(key) {
			c.values[key] = value
		}
	}
	for key, e := range other.originals {
		if selected(key) {
			c.originals[key] = e
		}
	}
	return c
}

// WithListenerOf returns a copy of n in which one listener is as in other, or absent if other lacks it.
func (n *Node) WithListenerOf(other *Node, name string) *Node {
	c := n.with(other, func(key string) bool { return BelongsTo(key, name) && isSecurityKey(key) })
	c.Listeners = slices.DeleteFunc(slices.Clone(n.Listeners), func(l Listener) bool { return l.Name == name })
	if l := other.listener(name); l != nil {
		c.Listeners = append(c.Listeners, *l)
	}
	return c
}

// SameListener reports whether a listener has the same protocol and security settings in n and other.
func (n *Node) SameListener(other *Node, name string) bool {
	mixed := n.WithListenerOf(other, name)
	return (n.listener(name) == nil) == (other.listener(name) == nil) &&
		n.SecurityProtocol(name) == mixed.SecurityProtocol(name) && maps.Equal(n.values, mixed.values)
}
