// Package journal owns the write-ahead journal of one log directory: a sparse file of fixed length that holds
// copies of appended bytes, so that one fsync makes the appends of many partitions durable.
// docs/design/5-storage.md gives the rules.
//
// Called by storage, from any goroutine and under a log's lock; by logdir, which replays the journal
// before it loads the logs and removes it at a clean shutdown; and by the offline check.
//
// Never takes a log's lock, parses a batch, or creates a segment. Replay only writes bytes back to
// where they were, and the logs' own recovery does the rest.
//
// # Why nothing is lost, and nothing returns
//
// Only a log's active segment gets entries, and only while everything before them is durable. An entry
// counts only while its marker file exists. A start replays and removes the journals of all directories
// before it loads any log. The metadata log never uses the journal.
//
// When a log changes:
//
//   - Before a truncation, or before a log is deleted, set aside or replaced by a move, the log removes
//     its marker. That needs no space in the journal, and no other log's lock. A new log of the same
//     name has no marker for the old entries.
//   - After a roll, the old segment keeps its marker. Before the new segment gets one in its place,
//     the log fsyncs the old segment, its producer snapshot, the leader epochs and the directory.
//   - Retention, compaction, repairs and tiering change only sealed segments, and first remove the marker
//     that one of those may still have. Replay creates no file.
//   - DeleteRecords stores the log start offset in its checkpoint and in the leader epochs, which
//     replay does not touch.
//   - The target of a move is closed, and so fsynced, before it replaces the source.
//   - The recovery point never passes the active segment's base offset, so recovery rebuilds the leader
//     epochs, the producer state and the indexes from the replayed batches.
//   - If flush.messages is above 1, or is set at run time, some appends owe no fsync. An entry starts
//     where the last entry or fsync ended, so it includes those appends.
//
// When the disk fails or fills:
//
//   - If a write or an fsync of the journal fails, every waiting request fails, and the directory goes
//     offline. The file stays for the next start.
//   - The kernel reports a failed fsync of a segment only once. So the segment remembers the failure,
//     and its half of the journal is never freed. Replay writes every entry, even if the page cache
//     seems to have it.
//   - If the journal is full, the logs fsync their segments instead, until a half is free.
//   - A full disk does no harm: the journal is created, and grows, only if the reserve stays free. Otherwise
//     a lap ends early (half.go).
//   - On a hung disk, an append that waits for the journal counts as stalled.
//
// After a crash:
//
//   - The entries of one fsync form a frame, and only one frame at a time is unsynced. An invalid frame
//     with a later frame behind it was therefore durable, and is damage and not a torn write. So is an
//     entry that continues a segment which is shorter or missing.
//   - Before a half is used again, the other half ends with a frame that declares it free. Only bytes
//     that such a frame has freed are wiped (forget.go).
//   - Replay changes neither the journal nor a marker until all its segments are fsynced, so a crash
//     during replay only repeats the replay.
//   - If an operator has moved a log to another directory, the marker has moved with the log. Replay
//     looks for markers in all directories.
//   - If Kafka has run on the directory, it has removed a log's marker before it changed that log. Logs
//     that Kafka did not reach are still replayed. A directory with a clean-shutdown marker is not
//     replayed at all.
//
// Kafka does not fsync its removal of a marker, so a power cut must not undo that removal while it
// keeps Kafka's later writes. ext4 and XFS commit such changes in order, and a new leader epoch fsyncs
// the directory.
//
// # Speed
//
// The fsyncs that free a half are spread over the time in which the next half fills to its middle,
// because all at once they would double the latency of writes (free.go).
//
// These were measured, and gain too little: O_DIRECT, fsyncs through Linux AIO, pauses between fsyncs
// and larger entries.
package journal
