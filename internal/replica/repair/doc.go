// Package repair owns the search for damage in a broker's logs, and its repair from other replicas.
// scrubber.go reads all logs in the background. Each segment that the scrubber or a reader finds fault
// with becomes a job (job.go), which fetches the lost batches (peers.go) and replaces the segment.
// Package scrub does the work on the files.
//
// Called by node, and by any goroutine whose read meets damage. The scrubber is one chain of background
// steps and the jobs are another, so at most one segment is being repaired at a time.
//
// Never removes a good batch, and never gives up on a damaged one: a job is retried until its segment
// is repaired or has left the log, or until an operator discards the damage (discard.go).
//
// # Damage in a compacted log
//
// A gap in the offsets is normal in any log that was ever compacted, and the topic's current policy
// does not tell whether it was. So a gap counts as damage only in two cases:
//
//   - An index names the missing batches.
//   - Compaction cannot explain the gap, and another replica has every record in it. Compaction cannot
//     explain a gap if the topic is not compacted, the log's compaction history does not cover the gap,
//     and the segment has no other gap, because compaction usually leaves many. Readers wait at most 30
//     s for the other replica's response.
//
// Each replica compacts at its own pace, so another replica's batches for the same offsets can differ.
// They could bring back a value whose tombstone is already gone here, or lack a marker that is still
// needed here. The repair uses them only if they are evidently the lost batches: they have the size of
// the damaged bytes, and either have no gaps or differ from the damaged range in at most two bytes.
//
// Otherwise the replica recopies the whole log, and readers wait at most 30 s for another replica to
// take over. The replica first compares both logs by key, because the leader may have lost a segment
// too (replica/repair/compare.go). If the leader lacks records, the replica keeps its own log, and
// reports their offsets. But a key that the leader lacks may also have had its tombstone in the damaged
// range. So if the leader has removed tombstones there, the replica recopies the log after all, and
// keeps the old one as a stray log.
package repair
