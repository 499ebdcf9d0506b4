package divergence

// Run is a follower's record of the pushes that continue its log. A stream compares the two logs only at a seek, so
// a push is valid only if the leader has read it after the last seek, and the log has taken every push since.
type Run struct {
	Next     int64  // the offset at which the next push starts, or NoOffset
	SeekedIn uint64 // the number of the update with the last seek
}

// NoOffset is the value of Run.Next that calls for a seek.
const NoOffset = -1

// Continues reports whether the pushes continue a log that ends at logEnd. If not, the follower must seek.
func (r Run) Continues(logEnd int64) bool { return r.Next == logEnd }

// Includes reports whether a push belongs to the run, given how many updates the leader had applied when it read the push.
func (r Run) Includes(updatesApplied uint64) bool { return updatesApplied >= r.SeekedIn }
