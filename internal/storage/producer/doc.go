// Package producer owns a partition's producer state: sequences, open transactions, verification
// guards and the snapshot format (KIP-98, KIP-890). storage.Log calls it under the log's lock. It
// does no I/O.
package producer
