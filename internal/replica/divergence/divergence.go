// Package divergence finds where a follower's log stops agreeing with its leader's.
//
// A leader epoch has one writer. Two logs that have a record of the same epoch at one offset therefore
// agree up to it. Each fetch names the epoch of the follower's last record. If the leader's log does not
// have that record, the leader responds with a Point, and the follower truncates and fetches again.
//
// Called by replica.Partition, as the leader and as a follower, and by the fetcher of a stream.
//
// Never reads a record, and never changes a log.
//
// Sources: KIP-101, KIP-279 (leader epochs), KIP-595 (diverging epochs in Fetch).
package divergence

import "github.com/ottla-io/ottla/internal/kerr"

// Log has the offsets and leader epochs of a replica. *storage.Log implements it.
type Log interface {
	StartOffset() int64
	HighWatermark() int64
	EndOffset() int64
	// LatestEpoch returns the last leader epoch, or -1.
	LatestEpoch() int32
	// EndOffsetForEpoch returns the largest epoch at or below the given one and its end offset, or -1 and -1.
	EndOffsetForEpoch(epoch int32) (found int32, end int64)
}

// Point is the leader's largest epoch that is not above the follower's last one, and its end in the leader's log.
type Point struct {
	Epoch int32
	End   int64
}

// Check is the leader's half. It compares its log with one that ends at offset, in lastEpoch. It fails with
// OFFSET_OUT_OF_RANGE if it has nothing to compare.
func Check(leader Log, offset int64, lastEpoch int32) (p Point, diverges bool, err error) {
	if lastEpoch < 0 {
		return Point{}, false, nil // see FirstFetchOffset
	}
	epoch, end := leader.EndOffsetForEpoch(lastEpoch)
	if epoch < 0 || end < 0 || offset < leader.StartOffset() {
		return Point{}, false, kerr.OffsetOutOfRange
	}
	return Point{epoch, end}, epoch < lastEpoch || end < offset, nil
}

// TruncationOffset is the follower's half. The logs can agree only up to where the point's epoch ends in both.
func TruncationOffset(follower Log, p Point) int64 {
	offset := min(p.End, follower.EndOffset())
	if _, ownEnd := follower.EndOffsetForEpoch(p.Epoch); ownEnd >= 0 {
		offset = min(offset, ownEnd)
	}
	return offset
}

// FollowerHighWatermark returns a follower's high watermark once it has appended a response, which must not be a
// diverging one: only then is its whole log known to agree with the leader's.
func FollowerHighWatermark(follower Log, leaderHighWatermark int64) int64 {
	return max(follower.HighWatermark(), min(leaderHighWatermark, follower.EndOffset()))
}

// FirstFetchOffset returns how much of its log a follower keeps when a leader epoch starts. It keeps all:
// its high watermark lags behind the leader's, so the records above it may be committed. The exception is a
// log of formats 0 and 1, which has no epochs for the leader to check.
func FirstFetchOffset(follower Log) int64 {
	if follower.LatestEpoch() < 0 {
		return follower.HighWatermark()
	}
	return follower.EndOffset()
}
