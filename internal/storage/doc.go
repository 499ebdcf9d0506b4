// Package storage owns the log of one partition: its segments, leader epochs and producer state,
// and their recovery after a crash.
//
// Called by replica (partition logs), raft (the metadata log), logdir and cleaner. Writers of a Log
// share one lock. Readers do not take it: they copy the list of segments, and keep the file that
// they read open with a reference count.
//
// Never decides what is committed: the caller sets the high watermark. Never retries a failed
// fsync. Never repairs damage in the middle of a log by guessing: it reports the file and the
// position.
//
// Start reading at log.go, then append.go, read.go and load.go. This package builds on its
// subpackages layout, filecache, index, checkpoint, producer and segment. The subpackages cleaner
// and logdir build on it.
//
// Three measures save CPU time. A segment is preallocated a few MB ahead, without a change of its size,
// because on ext4 allocating a block costs twice as much as copying it. Recovery reads 128 KiB ahead
// while batches are below 4 KiB, or it would make three system calls for each batch. And a log
// remembers where recent reads ended, and reads 64 index entries at an interpolated position, so one
// read of the index replaces about 15.
//
// Sources: KIP-32, KIP-98 (producer state), KIP-101 and KIP-279 (leader epochs), KIP-107 (log start
// offset), KIP-516 (partition.metadata).
package storage
