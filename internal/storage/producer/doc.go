// Package producer owns a partition's producer state: sequence numbers, open transactions, the
// verification of a transaction's first write, and the snapshot format (KIP-98, KIP-890).
// storage.Log calls it under the log's lock. It does no I/O.
//
// Never appends to a log.
package producer
