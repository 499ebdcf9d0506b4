// Package fetcher replicates the partitions that a broker follows (Kafka's ReplicaFetcherManager
// and ReplicaFetcherThread).
//
// Each leader has num.replica.fetchers fetchers, and each fetcher repeats one round: it flushes
// the logs that need it (flush.go), sends their positions (request.go), and appends or truncates as the
// leader says (response.go). The next round's offsets tell the leader what the follower has.
//
// The round runs over one of two transports. Each session starts with Fetch requests (poller.go). With an
// Ottla leader, it becomes a stream (stream.go), in which the records arrive without a request.
//
// Called by replica.Manager when it applies metadata. Each fetcher runs on its own event queue.
//
// Never writes to a log itself: replica.Partition does, and rejects a write from an old leader epoch.
//
// A fetcher reuses its response buffers, because a fresh buffer of 1 MB must be cleared, and makes the
// GC run more often. A throttled follower fetches in small steps, from 256 KiB up, because full
// responses from all leaders at once would stall producers.
//
// Sources: KIP-227 (fetch sessions), KIP-405 (tiered storage), KIP-595 (diverging epochs).
package fetcher
