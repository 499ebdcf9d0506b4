package console

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/ottla-io/ottla/internal/observe/amount"
	"github.com/ottla-io/ottla/internal/observe/order"
)

type quorumPage struct {
	Leader, Epoch int32
	HighWatermark amount.Count
	Voters, Up    int
	Remedy        string `json:",omitempty"`
	Members       []quorumMember
	MemberPager   pager
	Elections     []election
	Older, Newer  string `json:",omitempty"`
}

// quorumMember has a node's own view, and from LogEnd on the leader's.
type quorumMember struct {
	ID                        int32
	Voter                     bool
	Trouble, State, Snapshot  string
	Epoch                     amount.Count
	Voted                     *int32 // nil if it has not voted in that epoch, or does not respond
	LogEnd, Lag               amount.Count
	SinceFetch, SinceCaughtUp amount.Of[time.Duration]
}

var quorumList = list[quorumMember]{name: "members", by: "node", columns: order.Columns[quorumMember]{
	order.Func("node", func(a, b *quorumMember) int { // the voters first
		return cmp.Or(-cmp.Compare(a.Role(), b.Role()), cmp.Compare(a.ID, b.ID))
	}),
	order.Name("state", func(m *quorumMember) string { return cmp.Or(m.Trouble, m.State) }),
	order.Lag("lag", func(m *quorumMember) amount.Count { return m.Lag }),
	order.Amount("epoch", func(m *quorumMember) amount.Count { return m.Epoch }),
	order.Quantity("voted", func(m *quorumMember) int32 { return *cmp.Or(m.Voted, new(int32(-1))) }),
	order.Amount("end", func(m *quorumMember) amount.Count { return m.LogEnd }),
	order.Amount("fetch", func(m *quorumMember) amount.Of[time.Duration] { return m.SinceFetch }),
	order.Amount("caught-up", func(m *quorumMember) amount.Of[time.Duration] { return m.SinceCaughtUp }),
	order.Name("snapshot", func(m *quorumMember) string { return m.Snapshot }),
}}

// Role is voter or observer.
func (m quorumMember) Role() string {
	if m.Voter {
		return "voter"
	}
	return "observer"
}

const electionsPerPage = 5

func (r *request) quorum() page {
	s := r.cluster
	q := quorumPage{Leader: s.Leader, Epoch: s.Epoch, Voters: len(s.Voters), Up: s.votersUp(), HighWatermark: amount.Exactly(r.node.Node().Quorum().HighWatermark())}
	if s.majorityLost() {
		q.Remedy = "Check this node's network, and start the voters that are down, with their disks."
	}
	observers := slices.Collect(maps.Keys(s.nodes))
	if leader := s.status(s.Leader); leader != nil {
		q.HighWatermark = amount.Exactly(leader.Quorum.HighWatermark)
		for _, replica := range leader.Quorum.Replicas {
			observers = append(observers, replica.ReplicaId)
		}
	}
	slices.Sort(observers)
	observers = slices.DeleteFunc(slices.Compact(observers), func(id int32) bool { return slices.Contains(s.Voters, id) })
	for _, id := range slices.Concat(s.Voters, observers) {
		q.Members = append(q.Members, s.member(id))
	}
	shown := quorumList.show(r, q.Members)
	q.Members, q.MemberPager = shown.Entries, shown.Pager
	number := r.pageNumber("")
	var more bool
	q.Elections, more = s.elections((number-1)*electionsPerPage, electionsPerPage)
	if more {
		q.Older = r.with("page", strconv.Itoa(number+1))
	}
	if number > 1 {
		q.Newer = r.with("page", strconv.Itoa(number-1))
	}
	return page{Title: "Quorum", template: "quorum", data: q, Command: r.command("metadata-quorum", "describe", "--replication")}
}

func (s *snapshot) member(id int32) quorumMember {
	m := quorumMember{ID: id, Voter: slices.Contains(s.Voters, id), Trouble: s.trouble(id)}
	if own := s.status(id); own != nil && own.Quorum.State != "" { // a quorum that waits for its disk gives no status
		q := &own.Quorum
		m.State, m.Snapshot = q.State, q.Snapshot
		m.Epoch, m.LogEnd = amount.Exactly(int64(q.Epoch)), amount.Exactly(q.LogEnd)
		if q.Voted >= 0 {
			m.Voted = new(q.Voted)
		}
	}
	leader := s.status(s.Leader)
	if leader == nil {
		return m
	}
	since := func(ms int64) (d amount.Of[time.Duration]) {
		if ms < 0 || id == s.Leader {
			return d
		}
		return amount.Exactly(max(leader.Time.Sub(time.UnixMilli(ms)), 0))
	}
	for _, r := range slices.Backward(leader.Quorum.Replicas) { // a voter wins over an observer with its id
		if r.ReplicaId == id && r.LogEndOffset >= 0 {
			m.LogEnd, m.Lag = amount.Exactly(r.LogEndOffset), amount.Exactly(max(leader.Quorum.LogEnd-r.LogEndOffset, 0))
			m.SinceFetch, m.SinceCaughtUp = since(r.LastFetchTimestamp), since(r.LastCaughtUpTimestamp)
		}
	}
	return m
}
