// Package tiered owns a broker's remote tier (KIP-405): it uploads sealed segments, deletes remote
// ones, serves reads below the local log start, and rebuilds the state of a follower.
//
// The Manager is a core. The image publisher tells it of partitions; replica calls the methods in
// read.go and rebuild.go from any goroutine.
//
// Never lets a log delete a segment before COPY_SEGMENT_FINISHED is committed. Never deletes an
// object, or moves the log start offset past one, because the metadata lacks it: this broker's view
// may be stale, and the metadata topic may have lost records. Never uploads to a store, or deletes
// by one, that lacks the uploads which the metadata names (witness.go).
//
// Sources: KIP-405, KIP-950 (disabling), KIP-956 (quotas), KIP-1005, KIP-1023, KIP-1075.
package tiered
