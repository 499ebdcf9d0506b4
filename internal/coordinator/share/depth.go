package share

// Depth counts the offsets that a share-partition has still to finish, and those that the log has lost before it did.
// The state must have a start offset and a count of completed records. That count does not say on which side of the log
// start offset they lie, so some expired offsets can count as depth until the leader's next delivery.
func (s State) Depth(logStart, logEnd int64) (depth, expired int64) {
	unfinished := logEnd - s.StartOffset - int64(s.Completed)
	depth = min(unfinished, logEnd-logStart)
	return depth, unfinished - depth
}
