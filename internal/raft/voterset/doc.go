// Package voterset owns the membership of the KRaft quorum: replica keys, endpoints, immutable
// voter sets, and their history by offset (KIP-853).
//
// Called by raft and its subpackages, by format and by the quorum tools.
//
// Never decides on a change of membership, and never touches a file.
package voterset
