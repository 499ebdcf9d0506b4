// Package fetcher replicates the partitions that a broker follows (Kafka's ReplicaFetcherManager
// and ReplicaFetcherThread).
//
// Each leader has num.replica.fetchers fetchers, and each fetcher repeats one round: it flushes
// the logs that need it (flush.go), sends a Fetch (request.go), and appends or truncates as the
// response says (response.go). The next request's offsets tell the leader what the follower has.
// With an Ottla leader, the session becomes a stream (stream.go), in which the records arrive
// without a request.
//
// Called by replica.Manager when it applies metadata. Each fetcher runs on its own event queue.
//
// Never writes to a log itself: replica.Partition does, and rejects a write from an old leader epoch.
//
// Sources: KIP-227 (fetch sessions), KIP-405 (tiered storage), KIP-595 (diverging epochs).
package fetcher
