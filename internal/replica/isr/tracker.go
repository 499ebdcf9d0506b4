package isr

import (
	"cmp"
	"slices"
	"time"
)

// Unknown stands for an offset or a broker epoch that the leader has not learned.
const Unknown = -1

// Input is what a Tracker needs to know of its surroundings, at the moment of one call.
type Input struct {
	Now                             time.Duration // on the monotonic clock
	LogStart, HighWatermark, LogEnd int64         // of the leader's log
	MinISR                          int           // min.insync.replicas
	LagMax                          time.Duration // replica.lag.time.max.ms
	Brokers                         Brokers
}

// Brokers is what the leader's metadata says about the other brokers. It may be outdated.
type Brokers interface {
	// Epoch returns the epoch of a broker's registration, or Unknown.
	Epoch(id int32) int64
	// IsAlive reports whether a broker is registered and unfenced.
	IsAlive(id int32) bool
	// CanServe reports whether a broker is alive, is not shutting down, and has its replica online.
	CanServe(id int32) bool
}

// Tracker lasts while a broker leads a partition. Call Apply first.
type Tracker struct {
	state      State
	epochStart int64      // the leader's log end offset at the start of state.LeaderEpoch
	followers  []Follower // the replicas other than the leader, sorted by id
	pending    *Change    // awaits the controller's decision, or nil
	// isAheadOfMetadata is set while state comes from the controller's response, and the metadata has yet to show it.
	isAheadOfMetadata bool
	// deletedBelow is the highest low watermark that a client may have been told. It does not follow the
	// log start offset, which a follower might never reach while records are deleted all the time.
	deletedBelow int64
}

// Apply takes a state from the metadata, in which this broker leads. The state is at least as new as State.
func (t *Tracker) Apply(s State, in Input) {
	defer t.checkInvariants()
	before := t.state
	isFirst := before.Replicas == nil
	if s.LeaderEpoch > before.LeaderEpoch+1 {
		// One delta can skip epochs. Another broker may have led in them, and the followers may have truncated.
		t.followers = nil
	}
	t.state = s
	t.isAheadOfMetadata = false
	t.matchFollowersToReplicas()
	if s.PartitionEpoch > before.PartitionEpoch {
		t.pending = nil // the controller has either applied the change, or will reject it as outdated
		t.forgetRefusals()
	}
	if isFirst || s.LeaderEpoch > before.LeaderEpoch {
		t.startEpoch(before, in)
	}
}

func (t *Tracker) matchFollowersToReplicas() {
	followers := make([]Follower, 0, max(len(t.state.Replicas)-1, 0))
	for _, id := range t.state.Replicas {
		if known := t.Follower(id); known != nil {
			followers = append(followers, *known)
		} else if id != t.state.Leader {
			followers = append(followers, newFollower(id))
		}
	}
	slices.SortFunc(followers, func(a, b Follower) int { return cmp.Compare(a.ID, b.ID) })
	t.followers = followers
}

// startEpoch gives each member of the ISR a whole Input.LagMax to find its leader.
func (t *Tracker) startEpoch(before State, in Input) {
	t.epochStart = in.LogEnd
	t.deletedBelow = in.LogStart
	for i := range t.followers {
		f := &t.followers[i]
		f.target = target{offset: in.LogEnd}
		f.caughtUpAt = 0
		if t.InISR(f.ID) {
			f.target.setAt = in.Now
			f.caughtUpAt = in.Now
		} else if slices.Contains(before.ISR, f.ID) {
			// The controller has removed the follower. Its idle fetch session must not make it look
			// caught up in the new epoch, or the high watermark would keep waiting for it.
			f.Session = nil
		}
	}
}

// State returns the newest state, from the metadata or from the controller's response.
func (t *Tracker) State() State { return t.state }

// EpochStart returns the offset at which the current leader epoch starts.
func (t *Tracker) EpochStart() int64 { return t.epochStart }

// InISR reports whether a broker is in the ISR that the controller has confirmed.
func (t *Tracker) InISR(id int32) bool { return slices.Contains(t.state.ISR, id) }

// Followers returns the followers, sorted by id. The caller must not modify them.
func (t *Tracker) Followers() []Follower { return t.followers }

// Follower returns one of Followers, or nil.
func (t *Tracker) Follower(id int32) *Follower {
	for i := range t.followers {
		if t.followers[i].ID == id {
			return &t.followers[i]
		}
	}
	return nil
}
