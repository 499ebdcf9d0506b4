// Package replica owns the replicas of one broker (Kafka's ReplicaManager and Partition): their
// roles, the leader's view of its followers, the high watermark, and fetch sessions.
//
// The replication protocol reads in this order:
//
//   - apply.go makes each replica leader or follower, as the metadata says.
//   - append.go writes to the leader's log. With acks=all, the request waits in the purgatory.
//   - fetch.go serves consumers and followers. A follower's fetch offset confirms all records
//     below it.
//   - high_watermark.go commits the records that the whole ISR has confirmed.
//   - isr.go proposes to the controller that followers join or leave the ISR.
//   - follower.go appends and truncates on behalf of package fetcher.
//
// Called from any goroutine: by the broker's handlers and its metadata publisher, by the
// coordinators and by the fetchers. The lock order is Manager, purgatory.Waiter, session,
// Partition.mu, Partition.followersMu, log; the purgatory's lists and heap come last.
//
// Never decides the ISR or the leader: the controller does. Never blocks a request's goroutine: a
// request that must wait goes into the purgatory, which calls it back later. Never reads a clock
// other than env's.
//
// Fetch sessions are part of this package because a separate package would need access to private
// state in both directions. A session subscribes to changes of its partitions. The leader, in turn,
// reads a follower's session to learn when an idle follower was last caught up.
//
// Sources: KIP-101, KIP-279, KIP-320 (leader epochs), KIP-107 (DeleteRecords), KIP-227 (fetch
// sessions), KIP-516 (topic ids), KIP-903 (replica epochs), KIP-951 (leader hints), KIP-966 (the
// high watermark stops below min.insync.replicas).
package replica
