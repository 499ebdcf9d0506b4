package sharepartition

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/share"
)

// Status describes a share-partition for `ottla health` and the metrics.
type Status struct {
	Counts
	IsOpen bool   `json:",omitempty"`
	Holds  []Hold `json:",omitempty"` // sorted by member
	// Obstacle says why dead letters wait, or is "".
	Obstacle string `json:",omitempty"`
}

// Hold is the records that one member has acquired. They lie between First and Last, and it has had one of them for Longest.
type Hold struct {
	Member               string
	Records, First, Last int64
	Longest              time.Duration
}

// Statuses describes those share-partitions of some groups that have Counts. Any goroutine may call it.
func (m *Manager) Statuses(groups map[string]bool, done func([]Status)) {
	lanes := slices.DeleteFunc(m.activeLanes(), func(l *lane) bool { return !groups[l.group] })
	coordinator.Each(lanes, func(l *lane, described func(map[share.Key]Status)) {
		describe := func(l *lane) {
			described(l.statuses())
			l.responded()
		}
		if !m.post(l.group, describe) {
			described(nil)
		}
	}, func(byLane []map[share.Key]Status) {
		open := map[share.Key]Status{}
		for _, some := range byLane {
			maps.Copy(open, some)
		}
		var all []Status
		for _, c := range m.Counts() {
			if groups[c.Key.Group] {
				s := open[c.Key]
				s.Counts = c
				all = append(all, s)
			}
		}
		done(all)
	})
}

func (l *lane) statuses() map[share.Key]Status {
	all, now := map[share.Key]Status{}, l.env.Monotonic()
	for key, p := range l.partitions {
		all[key] = Status{IsOpen: p.users > 0, Holds: p.holds(now), Obstacle: p.forwarder.obstacle(now)}
	}
	return all
}

func (p *partition) holds(now time.Duration) []Hold {
	byMember := map[string]Hold{}
	for _, s := range p.spans {
		if s.state != acquired {
			continue
		}
		h := cmp.Or(byMember[s.owner], Hold{Member: s.owner, First: s.first})
		h.Records += s.size()
		h.Last = s.last
		h.Longest = max(h.Longest, now-s.acquiredAt)
		byMember[s.owner] = h
	}
	return slices.SortedFunc(maps.Values(byMember), func(a, b Hold) int { return cmp.Compare(a.Member, b.Member) })
}
