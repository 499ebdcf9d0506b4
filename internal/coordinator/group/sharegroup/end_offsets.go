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
}

func (g *Group) newEndLookups() endLookups {
	return endLookups{
		asked: map[membership.Unit]bool{}, found: map[membership.Unit]int64{},
		timer: g.Shard.NewTimer("end offsets of a share group", func() {
			g.storeEnds()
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
		g.storeEnds()
	}
}

// storeEnds makes the end offsets that have arrived the start offsets of their partitions.
func (g *Group) storeEnds() {
	maps.DeleteFunc(g.ends.found, func(u membership.Unit, _ int64) bool { return g.starts[u] != atEnd })
	if len(g.ends.found) > 0 {
		next := g.inventory
		next.starts = maps.Clone(g.starts)
		maps.Copy(next.starts, g.ends.found)
		if g.writeInventory(next) == nil { // else the timer tries again
			clear(g.ends.found)
			g.initializeChosen()
		}
	}
	for _, resume := range g.ends.waiters {
		resume()
	}
	g.ends.waiters = nil
}

// Finish calls done when the leaders have told their end offsets, or have had lookupPatience to do so,
// and all records are committed. So a member that has joined normally finds its group Stable.
func (g *Group) Finish(done func(error)) {
	if len(g.ends.asked) == 0 {
		g.Shard.WhenCommitted(done)
		return
	}
	resume := sync.OnceFunc(func() { g.Shard.Resume("share member subscribed", func() { g.Shard.WhenCommitted(done) }, done) })
	g.ends.waiters = append(g.ends.waiters, resume)
	g.Shard.Env().AfterFunc(lookupPatience, resume) // unlike the shard's timers, this one outlives the shard
}
