// Package compaction owns the decisions of log compaction: how dirty a log is and how far it may be
// cleaned, which segments are merged, which keys have a later record, which transaction markers are
// obsolete, and what remains of a batch.
//
// Called by package cleaner, which reads and writes the files. No value is safe for concurrent use.
//
// Never touches a file, a clock or a log: batches are bytes, and the time is an argument.
//
// The decisions must equal Apache Kafka's, because different brokers clean the replicas of one
// partition and a consumer may switch between them.
//
// Sources: KIP-58 (min.compaction.lag.ms), KIP-98 (transactions), KIP-354 (max.compaction.lag.ms),
// KIP-534 (delete horizon).
package compaction
