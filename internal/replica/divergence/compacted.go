package divergence

import "sort"

// A replica that copies a compacted log learns of each leader epoch at its first remaining batch, which can be later
// than the epoch began. Once it leads, Check accepts a follower that has uncommitted records of an earlier epoch in
// that gap. Such a follower therefore discards its records in the gap, unless it knows them to be committed.

// IsUnverified reports whether Check can have overlooked a divergence of a log that ends at offset. The leader's log
// has no gaps from gapsTo on.
func IsUnverified(offset int64, lastEpoch int32, gapsTo int64) bool {
	return lastEpoch >= 0 && gapsTo > 0 && offset <= gapsTo
}

// VerifiedEnd returns how far a log that ends at offset, in lastEpoch, and has passed Check, agrees with the leader's.
// That is up to the leader's last batch before the end of that epoch, because a batch's own epoch is certain. hasBatch
// reports whether the leader has a batch in [from, to). In doubt it says true, which leaves Check's verdict as it is.
func VerifiedEnd(leader Log, offset int64, lastEpoch int32, hasBatch func(from, to int64) bool) int64 {
	start := leader.StartOffset()
	_, epochEnd := leader.EndOffsetForEpoch(lastEpoch)
	if offset <= start || epochEnd < offset || hasBatch(offset-1, epochEnd) {
		return offset
	}
	return start + int64(sort.Search(int(offset-start), func(i int) bool { return !hasBatch(start+int64(i), offset) }))
}

// KeptEnd returns how much of its log an unverified follower keeps. Compaction touches only committed records,
// so the end of its own gaps counts like its high watermark, which a crash can set far back.
func KeptEnd(follower Log, gapsTo, verifiedTo int64) int64 {
	return min(max(follower.HighWatermark(), gapsTo, verifiedTo), follower.EndOffset())
}
