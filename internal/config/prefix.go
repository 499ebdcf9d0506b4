package config

import (
	"cmp"
	"slices"
	"strings"
)

// listenerPrefix starts a key that overrides a setting for one listener (KIP-103):
// listener.name.LISTENER.KEY, or listener.name.LISTENER.MECHANISM.KEY for SASL.
const listenerPrefix = "listener.name."

// listenerLimits are the keys other than security settings that a listener can override.
var listenerLimits = []string{"max.connections", "max.connection.creation.rate", "num.network.threads"}

// cutListenerPrefix splits a prefixed key into the declaration at its end and what stands before
// that: a listener's name, which may have dots, and perhaps a mechanism. d is nil for other keys.
func cutListenerPrefix(key string) (owner string, d *Def) {
	rest, ok := strings.CutPrefix(key, listenerPrefix)
	for i := 0; ok && i < len(rest); i++ {
		if rest[i] == '.' {
			if d := Lookup(ScopeNode, rest[i+1:]); d != nil {
				return rest[:i], d
			}
		}
	}
	return "", nil
}

// BelongsTo reports whether a key overrides a setting for a listener or one of its SASL mechanisms.
func BelongsTo(key, listener string) bool {
	owner, d := cutListenerPrefix(key)
	rest, ok := strings.CutPrefix(owner, Lower(listener))
	return d != nil && ok && (rest == "" || isSASLKey(d.Name) && slices.Contains(mechanismSuffixes, rest))
}

var mechanismSuffixes = []string{".plain", ".scram-sha-256", ".scram-sha-512", ".gssapi", ".oauthbearer"}

// ListenerKey returns the key that overrides a setting for one listener.
func ListenerKey(listener, key string) string {
	return listenerPrefix + Lower(listener) + "." + key
}

// BrokerDef returns the declaration behind a key of a node, which may have a listener prefix, or
// nil for an unknown key.
func BrokerDef(key string) *Def {
	_, prefixed := cutListenerPrefix(key)
	return cmp.Or(prefixed, Lookup(ScopeNode, key), Lookup(ScopeBrokerQuota, key))
}

func isListenerLimit(key string) bool {
	_, d := cutListenerPrefix(key)
	return d != nil && slices.Contains(listenerLimits, d.Name)
}

// isSecurityKey reports whether a key of a node decides who gets access.
func isSecurityKey(key string) bool {
	d := BrokerDef(key)
	return d != nil && (d.IsSecurity() || d.Sensitive())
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
