// Package registration defines a partition's state in the metadata log (its replicas, leader, ISR
// and epochs) and how records change that state.
//
// Called by controller, which decides the changes, and by image, which replays them on every node.
// Values are immutable and safe for concurrent use.
//
// Never decides a change, and never relates one partition to another.
//
// Equal registrations share one object. The GC would otherwise visit two objects for each partition,
// which takes half of a busy controller's CPU time with millions of partitions. The more brokers a
// cluster has, the fewer registrations are equal.
//
// Sources: KIP-631 (the records), KIP-704 (leader recovery), KIP-858 (log directories), KIP-966
// (eligible leader replicas).
package registration
