package console

import (
	"maps"
	"slices"
	"sync"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata/acl"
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

// describable counts the topics that the viewer may describe, and their partitions.
func (r *request) describable() (topics int, partitions diagnosis.Counts) {
	census := r.census()
	if r.node.Node().Authorizer() == nil {
		return r.img.Topics.Len(), census.Counts
	}
	for t := range r.img.Topics.All() {
		if !r.mayTopic(acl.Describe, t.Name) {
			continue
		}
		unhealthy := valueOr(census.Topics[t.Name])
		topics++
		partitions.Partitions += len(t.Partitions)
		partitions.Offline += unhealthy.Offline
		partitions.Unwritable += unhealthy.Unwritable
		partitions.UnderMinISR += unhealthy.UnderMinISR
		partitions.UnderReplicated += unhealthy.UnderReplicated
	}
	return topics, partitions
}

func (r *request) minISRRule() explain.MinISR {
	return explain.MinISR{Of: r.minISR, CountingAdded: r.cluster.uninspectable}
}

func (r *request) minISR(topic string) int {
	return r.node.MinISR(r.img, topic)
}

// valueOr returns the zero value for nil.
func valueOr[V any](p *V) (v V) {
	if p != nil {
		v = *p
	}
	return v
}
