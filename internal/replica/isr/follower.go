package isr

import (
	"cmp"
	"time"
)

// Follower is the leader's view of another replica (Kafka's Replica). The exported fields are those of
// its last fetch, and start as Unknown.
type Follower struct {
	ID          int32
	BrokerEpoch int64
	LogStart    int64
	LogEnd      int64   // below it, the follower has the same records as the leader
	Session     Session // may be nil

	caughtUpAt time.Duration // when it last had the leader's whole log, or 0
	target     target
	isLevel    bool // its last fetch has reached the leader's log end, or a target that it got while catching up
	catchUp    catchUp
	holds      holds
}

// catchUp is the lag, in records, that a follower had at an earlier fetch. In the ISR, only an outrun one keeps it.
type catchUp struct {
	lag       int64
	at        time.Duration
	lastFetch time.Duration // 0 before the first
	// isOutrun is set if the lag has grown during Input.LagMax, also while the partition awaited its turn.
	isOutrun bool
}

// target is an earlier log end offset of the leader. Under steady load a follower never has the whole log,
// so one that reaches its target counts as caught up as of setAt.
type target struct {
	offset int64
	setAt  time.Duration
	// isForJoining is set if the follower was outside the ISR at setAt. An earlier target is from before its absence.
	isForJoining bool
}

// Session is a partition's entry in a follower's fetch session. The leader does not read a partition of
// which the follower has every record, so the Tracker does not see those fetches.
type Session interface {
	// LastIdleFetch returns the time of the last such fetch, or 0.
	LastIdleFetch() time.Duration
}

func newFollower(id int32) Follower {
	return Follower{ID: id, BrokerEpoch: Unknown, LogStart: Unknown, LogEnd: Unknown}
}

// Fetch is a follower's request in the current leader epoch, from a log that does not diverge.
type Fetch struct {
	Follower    int32
	BrokerEpoch int64 // Unknown before Fetch version 15
	LogStart    int64
	// Offset confirms the records below it. Those from there to SentTo are in flight, which only a stream has.
	Offset, SentTo int64
	// LeaderEnd is the leader's log end offset when the fetch arrived. Later appends do not count against the follower.
	LeaderEnd int64
	Session   Session // may be nil
}

// Accepts reports whether a fetch comes from a follower, and not from an incarnation that has been replaced.
func (t *Tracker) Accepts(fetch Fetch, in Input) bool {
	f := t.Follower(fetch.Follower)
	return f != nil && (fetch.BrokerEpoch < 0 || fetch.BrokerEpoch >= max(f.BrokerEpoch, in.Brokers.Epoch(f.ID)))
}

// OnFetch notes the position in a fetch that the Tracker Accepts, and reports which ends of the follower's
// log have moved.
func (t *Tracker) OnFetch(fetch Fetch, in Input) (startMoved, endMoved bool) {
	f := t.Follower(fetch.Follower)
	startMoved = f.LogStart != fetch.LogStart
	endMoved = f.LogEnd != fetch.Offset
	f.isLevel = fetch.Offset >= fetch.LeaderEnd || f.reachesJoiningTarget(fetch, in)
	f.catchUp = t.nextCatchUp(f, fetch, in)
	f.updateLag(fetch, target{offset: fetch.LeaderEnd, setAt: in.Now, isForJoining: !t.InISR(f.ID)})
	f.BrokerEpoch = fetch.BrokerEpoch
	f.LogStart = fetch.LogStart
	f.LogEnd = fetch.Offset
	if fetch.Session != nil {
		f.Session = fetch.Session
	}
	return startMoved, endMoved
}

// reachesJoiningTarget reports whether a fetch has every record that the leader had at a recent fetch of the same
// incarnation, outside the ISR.
func (f *Follower) reachesJoiningTarget(fetch Fetch, in Input) bool {
	isRecent := f.target.isForJoining && fetch.BrokerEpoch == f.BrokerEpoch && in.Now-f.target.setAt <= in.LagMax
	return isRecent && fetch.Offset >= f.target.offset
}

// nextCatchUp compares a fetch with the one that began the current period. An absence does not count against it.
func (t *Tracker) nextCatchUp(f *Follower, fetch Fetch, in Input) catchUp {
	anew := catchUp{lag: fetch.LeaderEnd - fetch.Offset, at: in.Now, lastFetch: in.Now}
	c := f.catchUp
	// An outrun follower soon leaves the ISR again. A new period would then make consumers wait once more.
	isStillOutrun := c.isOutrun && !f.isLevel && !f.IsCaughtUp(fetch.LeaderEnd, in.Now, in.LagMax)
	switch {
	case t.InISR(f.ID) && !isStillOutrun:
		return catchUp{}
	case c.lastFetch == 0 || in.Now-c.lastFetch > in.LagMax || fetch.BrokerEpoch != f.BrokerEpoch:
		return anew
	case in.Now-c.at < in.LagMax:
		c.lastFetch = in.Now
		return c
	}
	anew.isOutrun = anew.lag > c.lag
	return anew
}

// updateLag notes whether a fetch has caught up, and may replace the target by next.
func (f *Follower) updateLag(fetch Fetch, next target) {
	hasReachedTarget := fetch.Offset >= f.target.offset
	f.caughtUpAt = f.LastCaughtUp()
	switch {
	case fetch.Offset >= fetch.LeaderEnd:
		f.caughtUpAt = max(f.caughtUpAt, next.setAt)
	case hasReachedTarget:
		f.caughtUpAt = max(f.caughtUpAt, f.target.setAt)
	}
	// A stream confirms far more often than a follower fetches. So a target that is not reached stays while
	// the records up to it are in flight, and while the partition waits for its turn.
	isInFlight := f.target.offset <= fetch.SentTo
	awaitsTurn := fetch.Offset == f.LogEnd && fetch.LeaderEnd > f.target.offset
	if hasReachedTarget || !isInFlight && !awaitsTurn || fetch.BrokerEpoch != f.BrokerEpoch && next.isForJoining {
		f.target = next
	}
}

// IsCaughtUp reports whether the follower has the leader's whole log, or had it within the last lag.
func (f *Follower) IsCaughtUp(leaderEnd int64, now, lag time.Duration) bool {
	if f.LogEnd == leaderEnd {
		return true
	}
	last := f.LastCaughtUp()
	return last > 0 && now-last <= lag
}

// LastCaughtUp returns when the follower last had the leader's whole log, or 0.
func (f *Follower) LastCaughtUp() time.Duration { return max(f.caughtUpAt, f.lastIdleFetch()) }

// LastFetch returns when the follower last fetched, or 0.
func (f *Follower) LastFetch() time.Duration { return max(f.target.setAt, f.lastIdleFetch()) }

func (f *Follower) lastIdleFetch() time.Duration {
	if f.Session == nil {
		return 0
	}
	return f.Session.LastIdleFetch()
}

// IsAheadOf orders followers by their log end offsets, and then by when they have caught up.
func (f *Follower) IsAheadOf(other *Follower) bool {
	return cmp.Or(cmp.Compare(f.LogEnd, other.LogEnd), cmp.Compare(f.caughtUpAt, other.caughtUpAt), cmp.Compare(f.ID, other.ID)) > 0
}
