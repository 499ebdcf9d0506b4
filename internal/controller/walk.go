package controller

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/uuid"
)

// An event may touch every partition there is: a broker with 200,000 replicas falls silent. It is worked off in steps. Each is an event
// of its own behind those that wait. If this controller loses its leadership in between, the next one restores the missing leaders
// (repairLeaders), and the broker's next request or its silence starts the operation again. Small clusters see one step, and one batch.
const (
	// stepChanges is how many changes a step makes: at some 5 us each, with what raft does for them, that is about 5 ms.
	stepChanges = 500
	// stepLooks is how many partitions a step looks at, in some ms.
	stepLooks = 50_000
)

// step adds records, up to a bound, and reports whether it is done; else it goes on where it was when it is called again.
type step func(records *[]metadata.Versioned) (done bool)

// steps is a longer work: one step after the other.
type steps []step

// run goes on with a work. more is true if there is something left to do in another event.
func (s *steps) run() (records []metadata.Versioned, more bool) {
	for ; len(*s) > 0; *s = (*s)[1:] {
		if !(*s)[0](&records) {
			return records, true
		}
	}
	return records, false
}

// inSteps makes a write's operation of one that comes to a longer work; nil is none. errBusy: it begins when an earlier one is done.
func inSteps[T any](begin func() (response T, work *steps, err error)) func() (Result[T], error) {
	var response T
	var work *steps
	return func() (Result[T], error) {
		if work == nil {
			var err error
			switch response, work, err = begin(); {
			case errors.Is(err, errBusy):
				return Result[T]{More: true}, nil
			case err != nil || work == nil:
				return Result[T]{Response: response}, err
			}
		}
		records, more := work.run()
		return Result[T]{Records: records, Response: response, More: more}, nil
	}
}

// errBusy is what an operation on a broker comes to while a longer work about that broker is under way.
var errBusy = errors.New("a work about the broker is under way")

// one is the step of one record.
func one(record func() metadata.Versioned) step {
	return func(records *[]metadata.Versioned) bool {
		*records = append(*records, record())
		return true
	}
}

// about is a work that concerns a broker: its heartbeats change nothing until it is done. Who leaves may not lead or join an ISR meanwhile.
func (c *cluster) about(id int32, leaves bool, work ...step) *steps {
	c.occupy(id, leaves)
	work = append(work, func(*[]metadata.Versioned) bool {
		c.settle(id)
		return true
	})
	return (*steps)(&work)
}

func (c *cluster) occupy(id int32, leaves bool) {
	c.busy[id] = true
	if leaves {
		c.leaving[id] = true
	}
}

// settle ends what occupy began.
func (c *cluster) settle(id int32) {
	delete(c.busy, id)
	delete(c.leaving, id)
}

// each goes over the partitions that are affected, with a function for each topic that works out what becomes of one of them, or nil.
// What is made or changed in between is not its business.
func (m *replication) each(context string, affected func(p *partition) bool, of func(t *topic) func(id int32, p *partition) (metadata.Versioned, bool)) step {
	var at topicPartition // where to go on
	total := 0
	return func(records *[]metadata.Versioned) bool {
		looks, room := stepLooks, max(m.stepChanges-len(*records), 1)
		for id, t := range m.topics.From(at.topicID) {
			if id != at.topicID {
				at = topicPartition{topicID: id}
			}
			var change func(id int32, p *partition) (metadata.Versioned, bool)
			for n := int32(t.partitions.Len()); at.partition < n; at.partition++ {
				if looks == 0 || room == 0 {
					return false
				}
				looks--
				p, ok := t.partitions.Get(at.partition)
				if !ok || !affected(p) {
					continue
				}
				if change == nil {
					if change = of(t); change == nil {
						break
					}
				}
				if v, ok := change(at.partition, p); ok {
					*records = append(*records, v)
					room--
					total++
				}
			}
		}
		if total > 0 {
			m.log.Info(fmt.Sprintf("%s: changing %d partition(s)", context, total))
		}
		return true
	}
}

// walk works out what becomes of the partitions that an event affects.
func (m *replication) walk(e brokerEvent, affected func(p *partition) bool) step {
	return m.each(e.context, affected, func(t *topic) func(int32, *partition) (metadata.Versioned, bool) { return m.after(e, t) })
}

// after works out what an event makes of partitions of a topic, whose settings are looked up once.
func (m *replication) after(e brokerEvent, t *topic) func(id int32, p *partition) (metadata.Versioned, bool) {
	minISR, elect := m.effectiveMinISR(t), electOnline
	if m.configs.uncleanElection(t.name) {
		elect = electUnclean
	}
	var unclean []int32
	if e.unclean != none {
		unclean = []int32{e.unclean}
	}
	active := func(id int32) bool {
		return id != e.removed && id != e.unclean && (id == e.added || m.cluster.isActive(id))
	}
	return func(id int32, p *partition) (metadata.Versioned, bool) {
		c := m.newChangeWith(p, t, id, minISR)
		c.acceptable, c.elect, c.unclean = m.leaderAcceptor(p, active), elect, unclean
		c.targetISR = without(p.ISR, e.removed, e.unclean)
		return c.record()
	}
}

// What partitions an event affects.

func inISR(id int32) func(p *partition) bool {
	return func(p *partition) bool { return slices.Contains(p.ISR, id) }
}

func inISROrELR(id int32) func(p *partition) bool {
	return func(p *partition) bool { return slices.Contains(p.ISR, id) || slices.Contains(p.ELR, id) }
}

func inDirs(id int32, dirs []uuid.UUID) func(p *partition) bool {
	return func(p *partition) bool { return p.HasReplica(id) && slices.Contains(dirs, p.Directory(id)) }
}
