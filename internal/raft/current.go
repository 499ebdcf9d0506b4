package raft

import "time"

// leaderReport is a high watermark that the leader has sent to this follower.
type leaderReport struct {
	highWatermark int64
	at            time.Duration // on the monotonic clock
}

// IsCurrent reports whether a listener that has applied the records up to offset has all that the
// quorum has committed, as far as this node can know. A follower knows that only for the fetch
// timeout after a response from the leader. A leader knows it until it resigns.
func (q *Quorum) IsCurrent(offset int64) bool {
	if v := q.view.Load(); v.leader.LeaderID == q.cfg.NodeID {
		return v.highWatermark >= 0 && offset+1 >= v.highWatermark
	}
	r := q.leaderReport.Load()
	return r != nil && r.highWatermark >= 0 && offset+1 >= r.highWatermark && q.env.Monotonic()-r.at <= q.cfg.FetchTimeout
}
