// Package raft owns the KRaft quorum: the leader and epoch, the metadata log, its high watermark
// and its snapshots.
//
// Quorum combines Kafka's KafkaRaftClient and QuorumState. It is a single-threaded state machine:
// every event runs to completion on one queue, through Handle in event.go, and all I/O goes through
// env. Its exported methods, other than Handle, may be called from any goroutine.
//
// # Roles
//
// A node is in one of six states, each in a file of its own. Any node that hears of a later epoch
// becomes Follower, or Unattached if it does not know that epoch's leader.
//
//	Unattached  → Prospective  the election timeout expires
//	Follower    → Prospective  the fetch timeout expires, or the leader refuses connections
//	Prospective → Candidate    a majority grants the pre-vote
//	Prospective → Follower     the pre-vote fails (Unattached if no leader is known)
//	Candidate   → Leader       a majority grants the vote
//	Candidate   → Prospective  the election timeout expires
//	Leader      → Resigned     no majority fetches, the controller resigns, or the node stops
//	Resigned    → Unattached   the election timeout expires
//
// # Replication
//
// Unlike textbook Raft, followers pull. The offset in a Fetch request acknowledges everything below
// it (fetch.go), and the leader advances the high watermark to the offset that a majority has
// synced (leader.go). Listeners then receive the committed batches (listener.go).
//
// # Callers and limits
//
// Called by controller (PrepareAppend, Resign), by server for the quorum's requests, and by node at
// start and stop. The controller and the image loader are its listeners. The files and value types
// live in the packages below this one: voterset, quorumstate, codec, snapshot, raftlog and
// recovery. The roles stay together, because every transition reads and writes the same fields of
// Quorum.
//
// Never lets another node observe a transition before the quorum-state file is durable, never
// counts a record before it is synced, and never truncates below the high watermark. Never
// interprets a metadata record. Never delays an append to build a larger batch, because appends
// that arrive during an fsync already share the next batch.
//
// Sources: KIP-595 (the protocol), KIP-630 (snapshots), KIP-642 (DescribeQuorum), KIP-650, KIP-835
// (observer state), KIP-853 (directory ids, voters in the log), KIP-996 (pre-vote), KIP-1166 (high
// watermark in Fetch).
package raft
