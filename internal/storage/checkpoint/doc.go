// Package checkpoint reads and atomically replaces the small text files of a log directory: offset
// checkpoints, leader epochs (KIP-101, KIP-279), meta.properties, partition.metadata and the
// clean-shutdown marker. It never decides when to write them.
package checkpoint
