package isr

import "slices"

// HighWatermark returns the offset below which the records are committed: the smallest log end offset in
// the maximal ISR, and at least Input.HighWatermark.
func (t *Tracker) HighWatermark(in Input) int64 {
	if t.isCommitSuspended(in) {
		return in.HighWatermark
	}
	offset := in.LogEnd
	for i := range t.followers {
		if f := &t.followers[i]; f.LogEnd < offset && t.isAwaited(f, in) {
			offset = f.LogEnd
		}
	}
	if offset <= in.HighWatermark {
		return in.HighWatermark
	}
	t.checkCommit(offset)
	return offset
}

// isCommitSuspended reports whether the high watermark must stand still, because the controller may count on an ELR.
//
// The controller fills the ELR by its own min.insync.replicas, and Input.MinISR is only as new as the metadata.
// So after a response, the leader waits for the metadata to say whether the replicas that have left are in the ELR.
func (t *Tracker) isCommitSuspended(in Input) bool {
	isBelowMinISR := len(t.state.ISR) < t.state.EffectiveMinISR(in.MinISR)
	return isBelowMinISR || t.isAheadOfMetadata && len(t.state.ELR) > 0
}

// isAwaited reports whether the high watermark waits for a follower. Besides the maximal ISR, it waits for a
// follower that is about to join, which under steady load would otherwise never reach it.
func (t *Tracker) isAwaited(f *Follower, in Input) bool {
	if slices.Contains(t.MaximalISR(), f.ID) {
		return true
	}
	return f.LogEnd != Unknown && f.IsCaughtUp(in.LogEnd, in.Now, in.LagMax) && f.isEligible(in)
}

// EffectiveMinISR caps min.insync.replicas at the number of replicas.
//
// Unlike in Kafka, the replicas that a reassignment is adding do not count. They would raise the minimum
// of a partition with few replicas, and stop its commits for the whole copy. They do count while there is
// an ELR, because the controller, which counts them, relies on its members missing no commit.
func (s *State) EffectiveMinISR(configured int) int {
	replicas := len(s.Replicas)
	if len(s.ELR) == 0 {
		replicas -= len(s.Adding)
	}
	return min(configured, replicas)
}

// AnyBehind reports whether a follower lacks records. Only then can one become Lagging.
func (t *Tracker) AnyBehind(logEnd int64) bool {
	for i := range t.followers {
		if t.followers[i].LogEnd != logEnd {
			return true
		}
	}
	return false
}

// LowWatermark returns the smallest log start offset among the live replicas and the ELR, for a response to
// DeleteRecords. From then on, a follower joins only if it has deleted as much. Kafka leaves out a fenced
// member of the ELR, whose election then brings deleted records back.
func (t *Tracker) LowWatermark(in Input) int64 {
	low := in.LogStart
	for i := range t.followers {
		if f := &t.followers[i]; f.LogStart < low && (in.Brokers.IsAlive(f.ID) || slices.Contains(t.state.ELR, f.ID)) {
			low = f.LogStart
		}
	}
	t.deletedBelow = max(t.deletedBelow, low)
	return low
}
