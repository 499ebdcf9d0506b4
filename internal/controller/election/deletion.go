package election

import (
	"slices"

	"github.com/ottla-io/ottla/internal/metadata/registration"
)

// MissedDeletion returns the deletion that a replica must repeat before it leads, because it was away
// when the others made it. The result is zero if there is none.
//
// The evidence is another log's start offset. A broker that has lost its first segments starts later
// too, and its followers adopt that offset. So an offset counts only if every log that starts there
// confirms it. The first epoch that such a log reports is the one that the leader most likely has too.
func (c Comparison) MissedDeletion(leader int32) (missed registration.Deletion) {
	i := slices.IndexFunc(c.Replicas, func(r Replica) bool { return r.Broker == leader && r.Log != nil })
	if i < 0 {
		return missed
	}
	for _, r := range c.Replicas {
		if r.Log == nil || r.Log.latestEpoch() == noEpoch {
			continue
		}
		start := r.Log.StartOffset
		if start > max(missed.Offset, c.Replicas[i].Log.StartOffset) && c.isStartConfirmed(start) {
			missed = registration.Deletion{Offset: start, LastEpoch: r.Log.Epochs[0].Epoch}
		}
	}
	return missed
}

func (c Comparison) isStartConfirmed(offset int64) bool {
	return !slices.ContainsFunc(c.Replicas, func(r Replica) bool {
		return r.Log != nil && r.Log.StartOffset == offset && !r.Log.IsStartConfirmed
	})
}
