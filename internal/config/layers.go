package config

import (
	"errors"
	"maps"
	"slices"
	"strings"
)

// Layers are the settings of one node, strongest first: its own dynamic ones, those of the whole
// cluster, the file's, and the defaults (KIP-226).
//
// The dynamic maps hold what the metadata log stores. A controller does not validate them, so, as
// in Kafka, a value that is invalid or not allowed at its level does not count.
type Layers struct {
	Node    *Node
	Broker  map[string]string
	Cluster map[string]string
}

// Level selects one of the dynamic layers.
type Level int8

// The dynamic layers.
const (
	ClusterLevel Level = iota
	BrokerLevel
)

// Stored returns the settings of a dynamic layer as the metadata log has them.
func (l Layers) Stored(level Level) map[string]string {
	if level == BrokerLevel {
		return l.Broker
	}
	return l.Cluster
}

// Parse returns the canonical text of a stored setting, or the reason why it does not count.
func (l Layers) Parse(level Level, key string) (string, error) {
	switch d := Lookup(ScopeNode, key); {
	case d != nil && d.Dynamic == ReadOnly:
		return "", errors.New("it cannot change at run time")
	case NeedsListenerPrefix(key):
		return "", errors.New("it can change at run time only with a listener prefix")
	case level == ClusterLevel && IsPerBroker(key):
		return "", errors.New("it can be set for single brokers only")
	}
	text, err := l.Node.resolveDynamic(l.Stored(level), key, false)
	if d := BrokerDef(key); d != nil && err == nil {
		text, err = d.Parse(text)
	}
	if key == "log.retention.ms" && text == "0" {
		return "", errors.New("requirement failed: log.retention.ms must be unlimited (-1) or, greater than or equal to 1")
	}
	return text, err
}

// At returns the canonical text of a setting in one dynamic layer, if it is there and counts.
func (l Layers) At(level Level, key string) (string, bool) {
	if _, ok := l.Stored(level)[key]; !ok {
		return "", false
	}
	v, err := l.Parse(level, key)
	return v, err == nil
}

func (l Layers) dynamic(key string) (string, bool) {
	if v, ok := l.At(BrokerLevel, key); ok {
		return v, true
	}
	return l.At(ClusterLevel, key)
}

// Lookup returns a node setting's text over all layers and whether it is not null.
func (l Layers) Lookup(key string) (string, bool) {
	if v, ok := l.dynamic(key); ok {
		return v, true
	}
	return l.Node.Lookup(key)
}

// given reports whether any layer but the default sets the key.
func (l Layers) given(key string) bool {
	_, dynamic := l.dynamic(key)
	_, file := l.Node.originals[key]
	return dynamic || file
}

// Effective returns the node's settings with the dynamic ones over those of the file. It asks the
// config providers again. The derived fields, such as Listeners, stay those of the file.
func (l Layers) Effective() *Node {
	n := l.Node.clone()
	for _, level := range []Level{ClusterLevel, BrokerLevel} {
		for key := range l.Stored(level) {
			_, _ = l.Node.resolveDynamic(l.Stored(level), key, true) // after a failure the last value stays
			if v, ok := l.At(level, key); ok {
				n.values[key], n.originals[key] = v, Entry{Key: key, Value: v}
			}
		}
	}
	return n
}

// Derived is Effective with the derived fields computed anew. It fails if the settings contradict
// one another.
func (l Layers) Derived() (*Node, error) {
	effective := l.Effective()
	n := &Node{values: effective.values, originals: effective.originals, resolved: effective.resolved}
	if problems := n.derive(nil); len(problems) > 0 {
		return nil, withoutPlace(problems[0])
	}
	return n, nil
}

// withoutPlace drops the file and line from a problem that a dynamic setting caused.
func withoutPlace(err error) error {
	if p, ok := errors.AsType[*problem](err); ok {
		return p.err
	}
	return err
}

func (n *Node) clone() *Node {
	c := *n
	c.values, c.originals = maps.Clone(n.values), maps.Clone(n.originals)
	return &c
}

// resolution is the last successful expansion of a dynamic setting's placeholders.
type resolution struct{ text, value string }

// resolveDynamic expands a dynamic setting with the providers that its own layer declares. The
// result is cached, so that request handlers read no files.
func (n *Node) resolveDynamic(layer map[string]string, key string, refresh bool) (string, error) {
	text := layer[key]
	if !strings.Contains(text, "${") || layer[providersKey] == "" {
		return text, nil
	}
	if last, ok := n.resolved.Load(key); ok && !refresh && last.(resolution).text == text {
		return last.(resolution).value, nil
	}
	p, err := declaredProviders(layer)
	if err != nil {
		return "", err
	}
	value, err := p.expand(text)
	if err == nil && value != text && BrokerDef(key) != nil {
		n.resolved.Store(key, resolution{text, value})
	}
	return value, err
}

// NeedsListenerPrefix reports whether a key can change at run time only for a single listener.
func NeedsListenerPrefix(key string) bool {
	return Lookup(ScopeNode, key) != nil &&
		(key == "ssl.key.password" || strings.HasPrefix(key, "ssl.keystore.") || strings.HasPrefix(key, "ssl.truststore."))
}

// IsPerBroker reports whether a dynamic setting cannot be a cluster-wide default.
func IsPerBroker(key string) bool {
	if _, rest, ok := cutListenerPrefix(key); ok {
		return !slices.Contains(listenerLimits, rest)
	}
	d := Lookup(ScopeNode, key)
	return d != nil && d.Dynamic == PerBroker
}
