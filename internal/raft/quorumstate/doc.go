// Package quorumstate reads and writes the file quorum-state, like Kafka's FileQuorumStateStore.
//
// Called by raft before every durable transition, by recovery and by the storage check.
//
// Never returns from Write before the file is durable.
package quorumstate
