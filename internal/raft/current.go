package raft

import (
	"sync"
	"time"
)

// leaderReport is a high watermark that the leader has sent to this follower. Its times are on the monotonic clock.
type leaderReport struct {
	highWatermark int64
	at            time.Duration // when it arrived
	// notBefore is when the response before it arrived, so the leader had this high watermark later. That is
	// long before at if this process was frozen while the response waited in its socket.
	notBefore time.Duration
}

func (r *leaderReport) isReachedAt(offset int64) bool {
	return r != nil && r.highWatermark >= 0 && offset+1 >= r.highWatermark
}

// listenerLag follows a listener that is behind. Beside steady changes it is so at every moment, because the next
// records are committed while it applies the last.
type listenerLag struct {
	mu      sync.Mutex
	leader  LeaderAndEpoch // of both reports, either of which may be nil
	awaited *leaderReport  // the listener was behind it at the last call
	reached *leaderReport  // the last awaited one that the listener has reached
}

func (q *Quorum) noteLeaderReport(highWatermark int64) {
	now := q.env.Monotonic()
	r := &leaderReport{highWatermark: highWatermark, at: now, notBefore: now - q.cfg.FetchTimeout}
	if previous := q.leaderReport.Load(); previous != nil {
		r.notBefore = previous.at
	}
	q.leaderReport.Store(r)
}

// IsCurrent reports whether a listener that has applied the records up to offset has all that the quorum had
// committed at some moment within the fetch timeout. The caller should ask whenever the listener has advanced,
// because only the high watermarks of those moments and the newest one count.
func (q *Quorum) IsCurrent(offset int64) bool {
	now := q.env.Monotonic()
	v, latest := q.view.Load(), q.leaderReport.Load()
	if v.leader.LeaderID == q.cfg.NodeID { // a leader knows the high watermark until it resigns
		latest = &leaderReport{highWatermark: v.highWatermark, at: now, notBefore: now}
	}
	oldest := now - q.cfg.FetchTimeout
	if latest.isReachedAt(offset) && latest.notBefore >= oldest {
		return true
	}
	return q.listenerLag.isWithin(oldest, offset, v.leader, latest)
}

// isWithin reports whether the listener has reached a high watermark that the leader had at or after oldest.
func (l *listenerLag) isWithin(oldest time.Duration, offset int64, leader LeaderAndEpoch, latest *leaderReport) bool {
	isRecent := func(r *leaderReport) bool { return r != nil && r.highWatermark >= 0 && r.notBefore >= oldest }
	l.mu.Lock()
	defer l.mu.Unlock()
	if leader != l.leader { // a deposed leader's high watermark may have been old already
		l.leader = leader
		l.awaited, l.reached = nil, nil
	}
	if l.awaited.isReachedAt(offset) {
		l.reached, l.awaited = l.awaited, nil
	}
	if !isRecent(l.awaited) {
		l.awaited = latest
	}
	return isRecent(l.reached)
}
