// Package txn is the transaction coordinator. It owns the state of every transactional id on the
// partitions of __transaction_state that this node leads, and sends the markers that end
// transactions. It also holds the partition leader's side of the protocol (enlist.go).
//
// Called by server (one handler per API), by the image publisher (OnElection, OnResignation) and by
// broker (InitProducerId, Enlist), from any goroutine. The state machine in transitions.go is pure;
// shard.go runs it on the partition's queue.
//
// Never sends a marker before the decision is committed, and never changes a decision. Never
// responds before the state that the response rests on is committed. A partition's joining, an abort
// and a new epoch must also be on this node's disk; a commit never waits for that (durability.go).
//
// A marker invalidates a verification that is still running for its producer (package
// storage/producer), so a late write cannot reopen the transaction.
//
// If a producer begins a transaction while the markers of its previous one are being written, Ottla
// holds the request for up to about half a second; Kafka returns CONCURRENT_TRANSACTIONS at once. If a
// partition refuses a marker, the coordinator keeps sending it; Kafka gives up if the partition has
// fenced the marker's epoch.
//
// If a record has an unknown version, the coordinator warns and forgets that transactional id. The
// operator then restarts the producer, and runs `ottla transactions find-hanging`.
//
// Sources: KIP-98, KIP-360 (epoch bump), KIP-588 (PRODUCER_FENCED), KIP-664 (describe and list),
// KIP-890 (verification, transaction version 2), KIP-939 (two-phase commit), KIP-1228 (marker version).
package txn
