package diagnosis

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/logging/plural"
	"github.com/ottla-io/ottla/internal/observe/explain"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// Partition names a partition.
type Partition = layout.TopicPartition

// Census counts the partitions of an image. It is immutable.
type Census struct {
	Counts
	Topics      map[string]*Counts // only the topics with an unhealthy partition
	Brokers     map[int32]*BrokerCounts
	Reassigning []Partition // sorted

	causes       map[cause]*tally
	unreplicated []string // topics that have a partition with one replica
}

// Counts counts partitions. Partitions is the total, and each unhealthy partition is also counted once, under its worst state.
type Counts struct{ Partitions, Offline, UnderMinISR, UnderReplicated int }

// BrokerCounts counts the replicas of one broker.
type BrokerCounts struct{ Replicas, Leaders, OutOfSync, UnderReplicated, Reassigning int }

// Affected is the partitions that share a cause.
type Affected struct {
	Counts
	Examples []Partition // the partitions in the worst state
}

const maxExamples = 12

type cause struct {
	kind   Kind
	broker int32 // or NoNode
}

// tally collects the partitions of one cause.
type tally struct {
	Counts
	examples        [2 * len(states)][]Partition // by state; within a state, the users' topics come before the internal ones
	stoppedInternal map[string]bool
}

// TakeCensus counts the partitions of an image by their state, and by the cause of that state. It calls minISR.Of only
// for topics with a replica that is out of sync.
func TakeCensus(img *image.Image, minISR explain.MinISR) *Census {
	c := &Census{Topics: map[string]*Counts{}, Brokers: map[int32]*BrokerCounts{}, causes: map[cause]*tally{}}
	var causes []cause
	for t := range img.Topics.All() {
		if slices.ContainsFunc(t.Partitions, func(p *image.Partition) bool { return len(p.Replicas) == 1 }) {
			c.unreplicated = append(c.unreplicated, t.Name)
		}
		need := 0
		for index, p := range t.Partitions {
			if need == 0 && len(p.ISR) < len(p.Replicas) {
				need = minISR.Of(t.Name)
			}
			name := Partition{Topic: t.Name, Partition: int32(index)}
			state := PartitionState(p, minISR, need)
			c.count(t.Name, p, state)
			if p.IsReassigning() {
				c.Reassigning = append(c.Reassigning, name)
			}
			causes = appendCauses(causes[:0], img, p)
			for _, why := range causes {
				entry(c.causes, why).note(name, state)
			}
		}
	}
	return c
}

func (t *tally) note(p Partition, state string) {
	t.add(state)
	isInternal := internalTopics[p.Topic] != ""
	rank := 2 * slices.Index(states[:], state)
	if isInternal {
		rank++
	}
	if len(t.examples[rank]) < maxExamples {
		t.examples[rank] = append(t.examples[rank], p)
	}
	if isInternal && (state == Offline || state == UnderMinISR) {
		if t.stoppedInternal == nil {
			t.stoppedInternal = map[string]bool{}
		}
		t.stoppedInternal[p.Topic] = true
	}
}

// Summary returns a phrase such as "57 partitions (1 offline, 56 under-replicated)".
func (h Counts) Summary() string {
	var parts []string
	for i, n := range []int{h.Offline, h.UnderMinISR, h.UnderReplicated} {
		if n > 0 {
			parts = append(parts, fmt.Sprint(n, " ", states[i]))
		}
	}
	text := plural.Count(h.Partitions, "partition")
	if parts != nil {
		text += " (" + strings.Join(parts, ", ") + ")"
	}
	return text
}

func entry[K comparable, V any](m map[K]*V, key K) *V {
	v := m[key]
	if v == nil {
		v = new(V)
		m[key] = v
	}
	return v
}

// The states of a partition.
const (
	Offline         = "offline"
	UnderMinISR     = "under min ISR"
	UnderReplicated = "under-replicated"
	InSync          = "in sync"
)

var states = [...]string{Offline, UnderMinISR, UnderReplicated, InSync}

// PartitionState returns the worst state that applies to a partition, given its topic's min.insync.replicas.
func PartitionState(p *image.Partition, rule explain.MinISR, minISR int) string {
	switch {
	case !p.HasLeader():
		return Offline
	case rule.RefusesWrites(p, minISR):
		return UnderMinISR
	case len(p.ISR) < len(p.Replicas)-len(p.AddingReplicas):
		return UnderReplicated
	}
	return InSync
}

func (h *Counts) add(state string) {
	h.Partitions++
	switch state {
	case Offline:
		h.Offline++
	case UnderMinISR:
		h.UnderMinISR++
	case UnderReplicated:
		h.UnderReplicated++
	}
}

func (c *Census) count(topic string, p *image.Partition, state string) {
	c.add(state)
	if state != InSync {
		entry(c.Topics, topic).add(state)
	}
	for _, id := range p.Replicas {
		b := entry(c.Brokers, id)
		b.Replicas++
		if !slices.Contains(p.ISR, id) {
			b.OutOfSync++
		}
		if p.IsReassigning() {
			b.Reassigning++
		}
		if id == p.Leader {
			b.Leaders++
			if state != InSync {
				b.UnderReplicated++
			}
		}
	}
}

func appendCauses(all []cause, img *image.Image, p *image.Partition) []cause {
	for _, id := range p.Replicas {
		switch fault := explain.FaultOf(img, p, id); {
		case fault == explain.BrokerDown && slices.Contains(p.AddingReplicas, id):
			all = append(all, cause{reassignmentStuck, id})
		case fault == explain.BrokerDown:
			all = append(all, cause{brokerDown, id})
		case fault == explain.DirectoryLost:
			all = append(all, cause{directoryOffline, id})
		case fault == explain.Behind:
			all = append(all, cause{replicaBehind, id})
		}
	}
	switch {
	case p.LeaderRecoveryState != 0:
		return append(all, cause{uncleanElection, NoNode})
	case len(all) > 0:
	case !p.HasLeader():
		return append(all, cause{noLeader, NoNode})
	case p.IsReassigning():
		return append(all, cause{reassignmentRuns, NoNode})
	case !p.HasPreferredLeader():
		return append(all, cause{leaderNotPreferred, NoNode})
	}
	return all
}
