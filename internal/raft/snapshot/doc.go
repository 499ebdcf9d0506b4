// Package snapshot owns the snapshot files of the metadata log (KIP-630).
//
// A snapshot is a file <end offset>-<epoch>.checkpoint of record batches whose offsets count from
// 0. The first batch holds the SnapshotHeader control record and, from kraft.version 1 on,
// KRaftVersion and KRaftVoters. Batches of metadata records follow, and then a SnapshotFooter,
// without which the file is invalid.
//
// Called by raft, by format for the bootstrap snapshot, and by the tools that read snapshots.
//
// Never gives a file its final name before it is complete and synced. Never decides when to take or
// delete a snapshot.
package snapshot
