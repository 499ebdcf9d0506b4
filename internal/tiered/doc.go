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
// A wrong or missing offset or time index costs only time, because the reader scans the segment
// instead. Ottla stores a checksum of the transaction index, and Kafka does not. Without one, Aiven's
// manifest shows whether the index is cut short, and in the LocalTieredStorage layout the reader scans
// the records after the index's last entry for abort markers.
//
// After a leader change, two remote segments can overlap. retention.bytes counts the overlap once, and
// estimates its size from the offsets if Kafka has uploaded the second segment. Unlike Kafka, the
// Manager deletes an interrupted upload as soon as another upload covers its offsets.
//
// TestMixedWithKafka -aiven JARS tests a takeover from Aiven's plugin. It needs the plugin built from its
// commit 8fb15816, without Iceberg and with imports adapted to Kafka 4.4.0.
//
// A missing transaction index is an error if its segment has aborted records; Kafka treats it as empty.
// If the metadata lacks a partition's first segments but the store has them, a new leader keeps its log
// start offset, where Kafka's leader skips those segments.
//
// While the store is only slow, a Fetch returns no remote records and no error. A Fetch that also finds
// local records returns them at once, and the remote ones in a later Fetch. If a Kafka controller has
// added partitions to __remote_log_metadata, no value of the partition count in the settings is safe.
//
// Deleting a topic leaves empty directories in a file:// store.
//
// Sources: KIP-405, KIP-950 (disabling), KIP-956 (quotas), KIP-1005, KIP-1023, KIP-1075.
package tiered
