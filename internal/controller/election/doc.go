// Package election decides the next state of one partition: its leader, ISR, ELR and replicas. It
// expresses the decision as a PartitionChangeRecord.
//
// Called by replication for every change to a partition. The record is a pure function of the
// Builder's fields.
//
// Never reads other partitions or broker registrations, and never changes state.
//
// Sources: KIP-455 (reassignments), KIP-704 (leader recovery), KIP-966 (eligible leader replicas).
package election
