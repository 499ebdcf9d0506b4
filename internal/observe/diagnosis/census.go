package diagnosis

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ottla-io/ottla/internal/condition"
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

	img          *image.Image
	minISR       explain.MinISR
	unwritable   UnwritableByLeader
	causes       map[cause]*tally
	unreplicated []string // topics that have a partition with one replica
}

// Counts counts partitions. Partitions is the total, and each unhealthy partition is also counted once, under its worst state.
type Counts struct{ Partitions, Offline, Unwritable, UnderMinISR, UnderReplicated int }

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
	examples        [2 * len(states)][]Partition // by rankOf
	stoppedInternal map[string]bool
}

// UnwritableByLeader has the partitions whose leaders say that they take no writes, by broker id.
type UnwritableByLeader map[int32]condition.Partitions

// Add takes a broker's report, which may be nil.
func (u UnwritableByLeader) Add(broker int32, report *condition.Report) {
	if report != nil && len(report.Unwritable) > 0 {
		u[broker] = report.Unwritable
	}
}

// has ignores what a former leader has said.
func (u UnwritableByLeader) has(name Partition, p *image.Partition) bool {
	_, found := slices.BinarySearch(u[p.Leader][name.Topic], name.Partition)
	return found
}

// TakeCensus counts the partitions of an image by their state, and by the cause of that state. It calls minISR.Of only
// for topics with a replica that is out of sync. unwritable may be nil.
func TakeCensus(img *image.Image, minISR explain.MinISR, unwritable UnwritableByLeader) *Census {
	c := &Census{
		Topics: map[string]*Counts{}, Brokers: map[int32]*BrokerCounts{}, causes: map[cause]*tally{}, img: img, minISR: minISR, unwritable: unwritable,
	}
	var causes []cause
	c.walk(func(name Partition, p *image.Partition, state string) {
		c.count(name.Topic, p, state)
		isListed := len(c.unreplicated) > 0 && c.unreplicated[len(c.unreplicated)-1] == name.Topic
		if len(p.Replicas) == 1 && !isListed {
			c.unreplicated = append(c.unreplicated, name.Topic)
		}
		if p.IsReassigning() {
			c.Reassigning = append(c.Reassigning, name)
		}
		causes = appendCauses(causes[:0], img, p)
		for _, why := range causes {
			entry(c.causes, why).note(name, state)
		}
	})
	return c
}

// walk visits all partitions in the order of their names.
func (c *Census) walk(visit func(name Partition, p *image.Partition, state string)) {
	for t := range c.img.Topics.All() {
		need := 0
		for index, p := range t.Partitions {
			if need == 0 && len(p.ISR) < len(p.Replicas) {
				need = c.minISR.Of(t.Name)
			}
			name := Partition{Topic: t.Name, Partition: int32(index)}
			visit(name, p, c.StateOf(name, p, need))
		}
	}
}

func (c *Census) each(selects selector, visit func(name Partition, state string)) {
	c.walk(func(name Partition, p *image.Partition, state string) {
		if selects(name, p) {
			visit(name, state)
		}
	})
}

// StateOf is PartitionState with what the partition's leader has said about its disk.
func (c *Census) StateOf(name Partition, p *image.Partition, minISR int) string {
	if c.unwritable.has(name, p) {
		return Unwritable
	}
	return PartitionState(p, c.minISR, minISR)
}

// rankOf orders partitions by their state. Within a state, the users' topics come before the internal ones.
func rankOf(p Partition, state string) int {
	rank := 2 * slices.Index(states[:], state)
	if internalTopics[p.Topic] != "" {
		rank++
	}
	return rank
}

func (t *tally) note(p Partition, state string) {
	t.add(state)
	isInternal, rank := internalTopics[p.Topic] != "", rankOf(p, state)
	if len(t.examples[rank]) < maxExamples {
		t.examples[rank] = append(t.examples[rank], p)
	}
	if isInternal && state != UnderReplicated && state != InSync {
		if t.stoppedInternal == nil {
			t.stoppedInternal = map[string]bool{}
		}
		t.stoppedInternal[p.Topic] = true
	}
}

// Summary returns a phrase such as "57 partitions (1 offline, 56 under-replicated)".
func (h Counts) Summary() string {
	var parts []string
	for i, n := range []int{h.Offline, h.Unwritable, h.UnderMinISR, h.UnderReplicated} {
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
	Unwritable      = "unwritable" // the disk of its leader is full or hangs
	UnderMinISR     = "under min ISR"
	UnderReplicated = "under-replicated"
	InSync          = "in sync"
)

var states = [...]string{Offline, Unwritable, UnderMinISR, UnderReplicated, InSync}

// PartitionState returns the worst state that the metadata shows of a partition, given its topic's min.insync.replicas.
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
	case Unwritable:
		h.Unwritable++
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
			if len(p.ISR) < len(p.Replicas)-len(p.AddingReplicas) {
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
