// Package storage owns the log of one partition: its segments, leader epochs and producer state,
// and their recovery after a crash.
//
// Called by replica (partition logs), raft (the metadata log), logdir and cleaner. Writers of a Log
// share one lock. Readers copy a view of the log and pin the segment that they read.
//
// Never decides what is committed: the caller sets the high watermark. Never retries a failed
// fsync. Never guesses about damage in the middle of a log: it names the file and the position.
//
// Start at log.go, then append.go, read.go and load.go. The packages below are layout, filecache,
// index, checkpoint, producer and segment; cleaner and logdir are above. Lock order: Log.cleanMu,
// Log.flushMu, Log.mu, then indexes and files.
//
// Sources: KIP-32, KIP-98 (producer state), KIP-101 and KIP-279 (leader epochs), KIP-107 (log start
// offset), KIP-516 (partition.metadata).
package storage
