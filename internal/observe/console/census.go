package console

import (
	"maps"
	"slices"
	"sync"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/observe/diagnosis"
	"github.com/ottla-io/ottla/internal/observe/explain"
)

// censusCache makes one census for each change of the metadata, or of the partitions that take no writes.
type censusCache struct {
	mu            sync.Mutex
	of            *image.Image
	countingAdded []int32 // see explain.MinISR
	unwritable    diagnosis.UnwritableByLeader
	last          *diagnosis.Census
}

func (r *request) census() *diagnosis.Census {
	c := &r.c.census
	c.mu.Lock()
	defer c.mu.Unlock()
	isSameImage := c.of != nil && c.of.Topics == r.img.Topics && c.of.Cluster == r.img.Cluster && c.of.Configs == r.img.Configs
	isSameDisks := maps.EqualFunc(c.unwritable, r.cluster.unwritable, func(a, b condition.Partitions) bool { return maps.EqualFunc(a, b, slices.Equal) })
	if !isSameImage || !isSameDisks || !slices.Equal(c.countingAdded, r.cluster.uninspectable) {
		c.of, c.countingAdded = r.img, r.cluster.uninspectable
		c.last = diagnosis.TakeCensus(r.img, r.minISRRule(), r.cluster.unwritable)
	}
	c.unwritable = r.cluster.unwritable
	return c.last
}

func (r *request) minISRRule() explain.MinISR {
	return explain.MinISR{Of: r.minISR, CountingAdded: r.cluster.uninspectable}
}

func (r *request) minISR(topic string) int {
	return r.img.Configs.Topic(r.node.Node().Config(), topic).Int("min.insync.replicas")
}

// valueOr returns the zero value for nil.
func valueOr[V any](p *V) (v V) {
	if p != nil {
		v = *p
	}
	return v
}
