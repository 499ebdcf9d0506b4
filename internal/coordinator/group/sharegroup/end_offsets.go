package sharegroup

import (
	"maps"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/coordinator/share"
	"github.com/ottla-io/ottla/internal/kerr"
)

// lookupPatience is how long a slow leader holds up a join and the other partitions. It is also the
// delay before a leader that has failed is asked again.
const lookupPatience = 500 * time.Millisecond

// endLookups is the requests for the end offsets at which a group starts.
type endLookups struct {
	asked   map[membership.Unit]bool
	found   map[membership.Unit]int64 // not in the inventory yet
	timer   *coordinator.Timer
	waiters []func()

	awaitsMetadata bool // see confirmEnds
}

func (g *Group) newEndLookups() endLookups {
	return endLookups{
		asked: map[membership.Unit]bool{}, found: map[membership.Unit]int64{},
		timer: g.Shard.NewTimer("end offsets of a share group", func() {
			g.confirmEnds()
			g.lookUpEnds()
		}),
	}
}

// lookUpEnds asks the leaders of the partitions that start at their end. A leader would otherwise choose
// the offset at the first fetch, and the group would skip what was written since it subscribed.
func (g *Group) lookUpEnds() {
	_, open := g.unready()
	for _, e := range open {
		if _, isFound := g.ends.found[e.Unit]; isFound || g.ends.asked[e.Unit] {
			continue
		}
		g.ends.asked[e.Unit] = true
		topic, _ := g.Cluster.TopicByID(membership.TopicID(e.Key))
		g.host.EndOffset(topic.Name, e.Partition, func(end int64, err error) {
			g.Shard.Post("end offset found", func() { g.noteEnd(e.Unit, end, err) })
		})
	}
	if len(open) > 0 && !g.ends.timer.Running() {
		g.ends.timer.Reset(lookupPatience)
	}
}

func (g *Group) noteEnd(u membership.Unit, end int64, err error) {
	delete(g.ends.asked, u)
	switch {
	case err == nil:
		g.ends.found[u] = end
	case !kerr.Retriable(err): // for example, the brokers' principal may not describe the topic
		g.ends.found[u] = share.NoOffset
	}
	if len(g.ends.asked) == 0 {
		g.confirmEnds()
	}
}

// confirmEnds stores the end offsets that have arrived, once this broker has the controller's metadata. An application
// may have set share.auto.offset.reset through another broker a moment before it subscribed.
func (g *Group) confirmEnds() {
	if g.ends.awaitsMetadata {
		return
	}
	if len(g.ends.found) == 0 {
		g.resumeJoins()
		return
	}
	ends := maps.Clone(g.ends.found)
	g.ends.awaitsMetadata = true
	g.host.WhenMetadataIsCurrent(func() {
		g.Shard.Post("metadata is current", func() {
			g.ends.awaitsMetadata = false
			if err := g.storeEnds(ends); err != nil { // the timer tries again
				g.resumeJoins()
				return
			}
			if len(g.ends.asked) == 0 {
				g.confirmEnds() // those that have arrived meanwhile
			}
		})
	})
}

// storeEnds makes end offsets the start offsets of their partitions.
func (g *Group) storeEnds(ends map[membership.Unit]int64) error {
	next := g.inventory
	next.starts = maps.Clone(g.starts)
	for u, end := range ends {
		if g.leavesStartToLeaders() {
			end = share.NoOffset
		}
		if g.starts[u] == atEnd {
			next.starts[u] = end
		}
	}
	if !maps.Equal(next.starts, g.starts) {
		if err := g.writeInventory(next); err != nil {
			return err
		}
		g.initializeSubscribed()
	}
	for u := range ends {
		delete(g.ends.found, u)
	}
	return nil
}

func (g *Group) resumeJoins() {
	for _, resume := range g.ends.waiters {
		resume()
	}
	g.ends.waiters = nil
}

// Finish calls done when the end offsets are stored, or lookupPatience has passed,
// and all records are committed. So a member that has joined normally finds its group Stable.
func (g *Group) Finish(done func(error)) {
	if len(g.ends.asked) == 0 && !g.ends.awaitsMetadata {
		g.Shard.WhenCommitted(done)
		return
	}
	resume := sync.OnceFunc(func() { g.Shard.Resume("share member subscribed", func() { g.Shard.WhenCommitted(done) }, done) })
	g.ends.waiters = append(g.ends.waiters, resume)
	g.Shard.Env().AfterFunc(lookupPatience, resume) // unlike the shard's timers, this one outlives the shard
}
