// Package raftlog owns the directory of the metadata log: its segments, the list of its snapshots,
// and the comparison of a follower's log with the leader's.
//
// Called by raft, on its queue, and by format and recovery while the node is stopped.
//
// Never knows the high watermark: the caller must not truncate committed records or advance the log
// start offset past uncommitted ones.
//
// A broker may have to truncate its whole log, because only controllers are formatted with a first
// snapshot.
package raftlog
