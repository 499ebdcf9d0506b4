package image

import (
	"iter"
	"maps"
	"strconv"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/metadata"
)

// Types of the resources that have settings.
const (
	ResourceTopic         int8 = 2
	ResourceBroker        int8 = 4 // an empty name means all brokers
	ResourceBrokerLogger  int8 = 8
	ResourceClientMetrics int8 = 16
	ResourceGroup         int8 = 32
)

// IsResourceType reports whether t is one of the types above.
func IsResourceType(t int8) bool {
	return t == ResourceTopic || t == ResourceBroker || t == ResourceBrokerLogger || t == ResourceClientMetrics || t == ResourceGroup
}

// ConfigResource identifies a resource that has dynamic settings.
type ConfigResource struct {
	Type int8
	Name string
}

// key encodes the resource as a table key: one byte of type, then the name. resourceOf decodes it.
func (r ConfigResource) key() string { return string([]byte{byte(r.Type)}) + r.Name }

func resourceOf(key string) ConfigResource { return ConfigResource{int8(key[0]), key[1:]} }

// Configs is Kafka's ConfigurationsImage: the dynamic settings, by resource.
type Configs struct {
	byResource *table[string, map[string]string]
}

// Get returns the settings of a resource, or nil. The caller must not modify the map.
func (c *Configs) Get(resourceType int8, name string) map[string]string {
	if c == nil {
		return nil
	}
	m, _ := c.byResource.get(ConfigResource{resourceType, name}.key())
	return m
}

// All iterates over the resources that have settings, sorted by type and name.
func (c *Configs) All() iter.Seq2[ConfigResource, map[string]string] {
	return func(yield func(ConfigResource, map[string]string) bool) {
		if c == nil {
			return
		}
		for key, m := range c.byResource.all() {
			if !yield(resourceOf(key), m) {
				return
			}
		}
	}
}

// Layers combines a node's static settings with its per-broker and cluster-wide dynamic ones.
func (c *Configs) Layers(node *config.Node) config.Layers {
	return config.Layers{
		Node: node, Broker: c.Get(ResourceBroker, strconv.Itoa(int(node.NodeID))), Cluster: c.Get(ResourceBroker, ""),
	}
}

// Topic returns the effective configuration of a topic on a node.
func (c *Configs) Topic(node *config.Node, topic string) config.Topic {
	return config.Topic{Name: topic, Layers: c.Layers(node), Own: c.Get(ResourceTopic, topic)}
}

// configsDelta holds the changes to the settings since the base image.
type configsDelta struct {
	tableDelta[string, map[string]string]
	// copied holds the resources whose settings map this delta has already copied from the base.
	// Only those maps may be modified in place.
	copied map[string]struct{}
}

func newConfigsDelta(base *Configs) *configsDelta {
	d := &configsDelta{copied: map[string]struct{}{}}
	if base != nil {
		d.base = base.byResource
	}
	return d
}

func (d *configsDelta) apply() *Configs { return &Configs{d.current()} }

func (d *configsDelta) replay(r *metadata.ConfigRecord) {
	key := ConfigResource{r.ResourceType, r.ResourceName}.key()
	m, _ := d.get(key)
	if _, ok := d.copied[key]; !ok {
		m = maps.Clone(m)
		if m == nil {
			m = map[string]string{}
		}
		d.copied[key] = struct{}{}
	}
	if r.Value != nil {
		m[r.Name] = *r.Value
	} else {
		delete(m, r.Name)
	}
	if len(m) > 0 {
		putRow(&d.tableDelta, key, m)
		return
	}
	delete(d.copied, key)
	if !deleteRow(&d.tableDelta, key) {
		d.markChanged(key) // the resource had no settings, but publishers must still see it as changed
	}
}

func (d *configsDelta) remove(resourceType int8, name string) {
	key := ConfigResource{resourceType, name}.key()
	delete(d.copied, key)
	deleteRow(&d.tableDelta, key)
}

func (d *configsDelta) diffAgainst(next *Configs) {
	if next == nil {
		next = &Configs{}
	}
	replaceRows(&d.tableDelta, next.byResource, func(a, b map[string]string) bool { return maps.Equal(a, b) })
}
