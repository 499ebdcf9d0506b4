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
	if err := l.checkPlace(level, key); err != nil {
		return "", err
	}
	value, err := l.Value(level, key)
	if err == nil {
		err = l.Node.WhyIgnored(key, value)
	}
	return value, err
}

// checkPlace says why a key is not allowed in a dynamic layer.
func (l Layers) checkPlace(level Level, key string) error {
	switch d := Lookup(ScopeNode, key); {
	case d != nil && d.Dynamic == ReadOnly:
		return errors.New("it cannot change at run time")
	case NeedsListenerPrefix(key):
		return errors.New("it can change at run time only with a listener prefix")
	case level == ClusterLevel && IsPerBroker(key):
		return errors.New("it can be set for single brokers only")
	case isTopicPolicyKey(key):
		return checkTopicPolicyPlace(level, l.Stored(level)[key])
	}
	return nil
}

// Value returns the canonical text of a stored setting, whether or not the layer may hold it.
func (l Layers) Value(level Level, key string) (string, error) {
	stored := l.Stored(level)[key]
	text, err := l.expanded(level, key)
	d := BrokerDef(key)
	if d == nil || err != nil {
		return text, err
	}
	if text != stored && !l.declaresProviders(level, stored) {
		// Kafka checks a value with the providers of its own layer, so other providers can
		// supply only free text, such as a password or a path.
		if _, err := d.Parse(stored); err != nil {
			return "", err
		}
	}
	value, err := d.Parse(text)
	switch {
	case err != nil && text != stored: // what a provider supplies may be a secret
		return "", &ValueError{d.Name, stored, "its config provider supplies an invalid value"}
	case key == "log.retention.ms" && value == "0":
		return "", errors.New("a retention time of 0 would delete records at once; use at least 1, or -1 for no limit")
	}
	return value, err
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

// Given reports whether any layer but the default sets the key.
func (l Layers) Given(key string) bool {
	_, dynamic := l.dynamic(key)
	_, file := l.Node.originals[key]
	return dynamic || file
}

// Effective returns the node's settings with the dynamic ones over those of the file. The
// derived fields, such as Listeners, stay those of the file.
func (l Layers) Effective() *Node {
	n := l.Node.clone()
	for _, level := range []Level{ClusterLevel, BrokerLevel} {
		for key := range l.Stored(level) {
			if v, ok := l.At(level, key); ok {
				n.values[key], n.originals[key] = v, Entry{Key: key, Value: v}
			}
		}
	}
	return n
}

// contradictions returns what is wrong with the settings together.
func (n *Node) contradictions() []error {
	return (&Node{values: n.values, originals: n.originals, resolution: n.resolution}).derive(nil)
}

// rederived computes the derived fields anew. It fails if the settings contradict one another.
func (n *Node) rederived() (*Node, error) {
	next := &Node{values: n.values, originals: n.originals, resolution: n.resolution}
	if problems := next.derive(nil); len(problems) > 0 {
		return nil, withoutPlace(problems[0])
	}
	return next, nil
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

// NeedsListenerPrefix reports whether a key can change at run time only for a single listener.
func NeedsListenerPrefix(key string) bool {
	return Lookup(ScopeNode, key) != nil && isStoreKey(key)
}

// IsPerBroker reports whether a dynamic setting cannot be a cluster-wide default.
func IsPerBroker(key string) bool {
	if rest, ok := strings.CutPrefix(key, listenerPrefix); ok && strings.Contains(rest, ".") {
		_, rest, _ = strings.Cut(rest, ".") // as in Kafka, even if the listener's name has a dot
		return !slices.Contains(listenerLimits, rest)
	}
	d := Lookup(ScopeNode, key)
	return d != nil && d.Dynamic == PerBroker
}
