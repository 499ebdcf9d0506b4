package config

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/ottla-io/ottla/internal/duration"
)

// View looks up settings as one listener, one SASL mechanism or a client sees them. A null setting
// is empty.
type View func(key string) string

// ListenerView returns the settings of a listener: its overrides, then the node's.
func (n *Node) ListenerView(listener string) View {
	return func(key string) string {
		if v, ok := n.values[ListenerKey(listener, key)]; ok && Lookup(ScopeNode, key).perListener() {
			return v
		}
		return n.values[key]
	}
}

// MechanismKey returns the key that overrides a setting for one SASL mechanism of a listener.
func MechanismKey(listener, mechanism, key string) string {
	return ListenerKey(listener, Lower(mechanism)+"."+key)
}

// MechanismView returns the settings of a mechanism: its overrides, then the listener's.
func (n *Node) MechanismView(listener, mechanism string) View {
	return func(key string) string {
		if v, ok := n.values[MechanismKey(listener, mechanism, key)]; ok {
			return v
		}
		return n.ListenerView(listener)(key)
	}
}

// ClientView returns a client's security settings, whose defaults are those of a node.
func ClientView(properties map[string]string) View {
	return func(key string) string {
		v, given := properties[key]
		if d := Lookup(ScopeNode, key); !given && d != nil && !d.Null {
			return d.Default
		}
		return v
	}
}

// String returns a setting's text. As in Kafka, blanks around it do not count, even in a password.
func (v View) String(key string) string { return Trim(v(key)) }

// List returns the elements of a list setting.
func (v View) List(key string) []string { return splitList(v(key)) }

// Bool returns a truth value.
func (v View) Bool(key string) bool { return strings.EqualFold(v.String(key), "true") }

// Long returns a whole number.
func (v View) Long(key string) int64 {
	n, _ := parseInt(v.String(key), 64)
	return n
}

// Millis returns a duration that is given in milliseconds, at most duration.Forever.
func (v View) Millis(key string) time.Duration { return duration.Millis(v.Long(key)) }

// CheckClass fails if a setting names a Java class other than those that Ottla has equivalents of.
func (v View) CheckClass(key string, builtIn ...string) error {
	if class := v.String(key); class != "" && !slices.Contains(builtIn, class) {
		return fmt.Errorf("%s is %s: Ottla cannot load Java classes", key, class)
	}
	return nil
}

// SecurityProtocol returns the protocol of a listener name; empty if the name is not mapped.
func (n *Node) SecurityProtocol(listener string) string {
	if l := n.listener(listener); l != nil {
		return l.Protocol
	}
	protocols, _ := n.securityProtocols()
	return protocols[listener]
}
