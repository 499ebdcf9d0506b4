// Package codec encodes and decodes the batches of the metadata log and its snapshots, which hold
// either metadata records or control records.
//
// Called by raft, raftlog, snapshot and recovery.
//
// Never interprets a record.
package codec
