package config

import (
	"slices"
	"strings"
)

// listenerPrefix starts a key that overrides a setting for one listener (KIP-103):
// listener.name.LISTENER.KEY, or listener.name.LISTENER.MECHANISM.KEY for SASL.
const listenerPrefix = "listener.name."

// listenerLimits are the keys other than security settings that a listener can override.
var listenerLimits = []string{"max.connections", "max.connection.creation.rate", "num.network.threads"}

// cutListenerPrefix splits a prefixed key into the listener's name and the rest.
func cutListenerPrefix(key string) (listener, rest string, ok bool) {
	if key, ok = strings.CutPrefix(key, listenerPrefix); !ok {
		return "", "", false
	}
	return strings.Cut(key, ".")
}

// ListenerKey returns the key that overrides a setting for one listener.
func ListenerKey(listener, key string) string {
	return listenerPrefix + strings.ToLower(listener) + "." + key
}

// BrokerDef returns the declaration behind a key of a node, which may have a listener prefix, or
// nil for an unknown key.
func BrokerDef(key string) *Def {
	_, rest, prefixed := cutListenerPrefix(key)
	if !prefixed {
		if d := Lookup(ScopeNode, key); d != nil {
			return d
		}
		return Lookup(ScopeBrokerQuota, key)
	}
	if d := Lookup(ScopeNode, rest); d != nil {
		return d
	}
	if _, rest, _ = strings.Cut(rest, "."); isSASLKey(rest) {
		return Lookup(ScopeNode, rest)
	}
	return nil
}

func isSASLKey(key string) bool {
	return strings.HasPrefix(key, "sasl.") || key == "connections.max.reauth.ms"
}

// perListener reports whether a listener prefix has an effect on a setting.
func (d *Def) perListener() bool {
	return slices.Contains(listenerLimits, d.Name) || d.IsSecurity()
}

// IsSecurity reports whether a setting configures TLS or SASL.
func (d *Def) IsSecurity() bool {
	return isSASLKey(d.Name) || strings.HasPrefix(d.Name, "ssl.") || d.Name == "principal.builder.class"
}

// parsePrefixed checks the values of the keys with a listener prefix.
func (n *Node) parsePrefixed() (problems []error) {
	for _, e := range n.Originals() {
		d := BrokerDef(e.Key)
		if d == nil || d.Name == e.Key {
			continue
		}
		if v, err := d.Parse(e.Value); err == nil {
			n.values[e.Key] = v
		} else if d.perListener() {
			problems = append(problems, &problem{e.Key, e, err})
		}
	}
	return problems
}
