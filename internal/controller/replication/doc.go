// Package replication owns the topics and their partitions. It computes the records that create and
// delete them, change ISRs, elect leaders and reassign replicas.
//
// Called by controller, on its queue. Only the Replay methods change state; the other methods
// return records.
//
// Never changes a broker's registration, and never talks to a broker. Package election decides each
// partition change, and package placement chooses the brokers for new partitions.
//
// Sources: KIP-455 (reassignments), KIP-460 (elections), KIP-497 and KIP-903 (AlterPartition),
// KIP-858 (log directories), KIP-966 (eligible leader replicas).
package replication
