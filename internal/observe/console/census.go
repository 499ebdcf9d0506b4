package console

import (
	"slices"
	"sync"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/observe/explain"
	"github.com/ottla-io/ottla/internal/replica"
)

// census counts the partitions of an image. It is made once for each change, and is immutable.
type census struct {
	health
	topics  map[string]*health // only those with an unhealthy partition
	brokers map[int32]*brokerCount
	causes  map[cause]*affected
	// reassigning is sorted.
	reassigning []replica.TopicPartition
}

// health counts each partition under its worst state.
type health struct{ Partitions, Offline, UnderMinISR, UnderReplicated int }

type brokerCount struct{ Replicas, Leaders, OutOfSync, UnderReplicated, Reassigning int }

type causeKind int

// The causes, most serious first.
const (
	brokerDown causeKind = iota
	directoryOffline
	noLeader
	replicaBehind
	uncleanElection
	reassignmentStuck
	reassignmentRuns
	leaderNotPreferred
)

type cause struct {
	kind   causeKind
	broker int32 // 0 for the kinds that concern no broker
}

// affected is the partitions that share a cause.
type affected struct {
	health
	Examples []replica.TopicPartition
}

const maxExamples = 12

type censusCache struct {
	mu   sync.Mutex
	of   *image.Image
	last *census
}

func (r *request) census() *census {
	c := &r.c.census
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.of == nil || c.of.Topics != r.img.Topics || c.of.Cluster != r.img.Cluster || c.of.Configs != r.img.Configs {
		c.of, c.last = r.img, takeCensus(r.img, r.node.Node().Config())
	}
	return c.last
}

func minISR(img *image.Image, cfg *config.Node, topic string) int {
	return img.Configs.Topic(cfg, topic).Int("min.insync.replicas")
}

func takeCensus(img *image.Image, cfg *config.Node) *census {
	c := &census{topics: map[string]*health{}, brokers: map[int32]*brokerCount{}, causes: map[cause]*affected{}}
	var causes []cause
	for t := range img.Topics.All() {
		need := 0
		for index, p := range t.Partitions {
			if need == 0 && len(p.ISR) < len(p.Replicas) {
				need = minISR(img, cfg, t.Name)
			}
			state := partitionState(p, need)
			c.count(t.Name, p, state)
			if p.IsReassigning() {
				c.reassigning = append(c.reassigning, replica.TopicPartition{Topic: t.Name, Partition: int32(index)})
			}
			causes = appendCauses(causes[:0], img, p)
			for _, why := range causes {
				a := entry(c.causes, why)
				if a.add(state); len(a.Examples) < maxExamples {
					a.Examples = append(a.Examples, replica.TopicPartition{Topic: t.Name, Partition: int32(index)})
				}
			}
		}
	}
	return c
}

func entry[K comparable, V any](m map[K]*V, key K) *V {
	v := m[key]
	if v == nil {
		v = new(V)
		m[key] = v
	}
	return v
}

// valueOr returns the zero value for nil.
func valueOr[V any](p *V) (v V) {
	if p != nil {
		v = *p
	}
	return v
}

const (
	stateOffline         = "offline"
	stateUnderMinISR     = "under min ISR"
	stateUnderReplicated = "under-replicated"
	stateInSync          = "in sync"
)

func partitionState(p *image.Partition, minISR int) string {
	switch {
	case !p.HasLeader():
		return stateOffline
	case len(p.ISR) < min(minISR, len(p.Replicas)):
		return stateUnderMinISR
	case len(p.ISR) < len(p.Replicas)-len(p.AddingReplicas):
		return stateUnderReplicated
	}
	return stateInSync
}

func (h *health) add(state string) {
	h.Partitions++
	switch state {
	case stateOffline:
		h.Offline++
	case stateUnderMinISR:
		h.UnderMinISR++
	case stateUnderReplicated:
		h.UnderReplicated++
	}
}

func (c *census) count(topic string, p *image.Partition, state string) {
	if c.add(state); state != stateInSync {
		entry(c.topics, topic).add(state)
	}
	for _, id := range p.Replicas {
		b := entry(c.brokers, id)
		b.Replicas++
		if !slices.Contains(p.ISR, id) {
			b.OutOfSync++
		}
		if p.IsReassigning() {
			b.Reassigning++
		}
		if id == p.Leader {
			if b.Leaders++; state != stateInSync {
				b.UnderReplicated++
			}
		}
	}
}

func appendCauses(all []cause, img *image.Image, p *image.Partition) []cause {
	for _, id := range p.Replicas {
		if p.HasLeader() && slices.Contains(p.ISR, id) {
			continue
		}
		b := img.Cluster.Broker(id)
		switch down, adding := b == nil || b.Fenced || b.InControlledShutdown, slices.Contains(p.AddingReplicas, id); {
		case adding && down:
			all = append(all, cause{reassignmentStuck, id})
		case down:
			all = append(all, cause{brokerDown, id})
		case explain.DirectoryLost(p, b):
			all = append(all, cause{directoryOffline, id})
		case p.HasLeader() && !adding:
			all = append(all, cause{replicaBehind, id})
		}
	}
	switch {
	case p.LeaderRecoveryState != 0:
		return append(all, cause{kind: uncleanElection})
	case len(all) > 0:
	case !p.HasLeader():
		return append(all, cause{kind: noLeader})
	case p.IsReassigning():
		return append(all, cause{kind: reassignmentRuns})
	case !p.HasPreferredLeader():
		return append(all, cause{kind: leaderNotPreferred})
	}
	return all
}
