package config

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
)

// ErrUnresolved is the state of a dynamic setting whose config provider has not responded yet.
var ErrUnresolved = errors.New("its config provider has not responded yet")

// Resolution holds the values of a node's dynamic settings after their placeholders were replaced.
// Only Layers.Resolve asks the config providers, so a slow one blocks no reader of a setting.
type Resolution struct{ values map[storedKey]resolved }

type storedKey struct {
	level Level
	key   string
}

type resolved struct {
	text, value string
	err         error
	// failure is why the last attempt failed, if value is that of an earlier one.
	failure error
}

// HasPlaceholders reports whether Resolve may have to ask a config provider.
func (l Layers) HasPlaceholders() bool {
	for _, layer := range []map[string]string{l.Cluster, l.Broker} {
		for _, text := range layer {
			if hasPlaceholder(text) {
				return true
			}
		}
	}
	return false
}

func hasPlaceholder(text string) bool {
	return strings.Contains(text, "${") && placeholder.MatchString(text)
}

// Resolve asks the config providers, and blocks as long as they do. As in Kafka, the providers are
// those of the file and of both dynamic layers. A setting whose provider fails keeps its last value.
func (l Layers) Resolve() *Resolution {
	declared := map[string]string{}
	for key, e := range l.Node.originals {
		declared[key] = e.Value
	}
	if !l.Node.FixesProviders && l.Node.Bool(dynamicProvidersKey) {
		maps.Copy(declared, l.Cluster)
		maps.Copy(declared, l.Broker)
	}
	p, undeclared := declaredProviders(declared)
	r := &Resolution{map[storedKey]resolved{}}
	for _, level := range []Level{ClusterLevel, BrokerLevel} {
		for key, text := range l.Stored(level) {
			now := resolved{text: text, value: text}
			if hasPlaceholder(text) {
				if now.err = undeclared; now.err == nil {
					now.value, now.err = p.expand(text, isSecurityKey(key))
				}
			}
			if last, ok := l.Node.resolution.Load().get(level, key); now.err != nil && ok && last.text == text && last.err == nil {
				now = resolved{text: text, value: last.value, failure: now.err}
			}
			r.values[storedKey{level, key}] = now
		}
	}
	return r
}

func (r *Resolution) get(level Level, key string) (resolved, bool) {
	if r == nil {
		return resolved{}, false
	}
	v, ok := r.values[storedKey{level, key}]
	return v, ok
}

// Failed lists the keys whose placeholders could not be resolved, with the reasons.
func (r *Resolution) Failed() map[string]error {
	failed := map[string]error{}
	for k, v := range r.values {
		if err := errors.Join(v.err, v.failure); err != nil {
			failed[k.key] = err
		}
	}
	return failed
}

// Adopt makes all Layers of this node use r. It reports whether a placeholder's value has changed.
func (n *Node) Adopt(r *Resolution) (changed bool) {
	last := n.resolution.Swap(r)
	for k, v := range r.values {
		before, _ := last.get(k.level, k.key)
		changed = changed || hasPlaceholder(v.text) && (v.text != before.text || v.value != before.value)
	}
	return changed
}

// Resolved returns the layers with their placeholders resolved now, without any effect on the
// node's other Layers. It blocks as long as the config providers do.
func (l Layers) Resolved() Layers {
	n := *l.Node
	n.resolution = new(atomic.Pointer[Resolution])
	n.resolution.Store(l.Resolve())
	l.Node = &n
	return l
}

// expanded returns a stored setting without its placeholders. Until a changed setting has been
// resolved, its previous value stays.
func (l Layers) expanded(level Level, key string) (string, error) {
	text := l.Stored(level)[key]
	if !hasPlaceholder(text) {
		return text, nil
	}
	last, ok := l.Node.resolution.Load().get(level, key)
	if !ok || last.text != text && (last.err != nil || isSecurityKey(key)) {
		return "", ErrUnresolved
	}
	return last.value, last.err
}

// declaresProviders reports whether a dynamic layer itself declares all providers that a text names.
func (l Layers) declaresProviders(level Level, text string) bool {
	own := splitList(l.Stored(level)[providersKey])
	return !slices.ContainsFunc(placeholder.FindAllStringSubmatch(text, -1), func(m []string) bool { return !slices.Contains(own, m[1]) })
}
