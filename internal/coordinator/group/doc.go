// Package group is the group coordinator (Kafka's GroupCoordinatorService). It owns the classic
// rebalance protocol, committed offsets and group administration, for the partitions of
// __consumer_offsets that this node leads.
//
// Called from any goroutine: by server, with one handler per API, and by the broker's metadata
// publisher (OnElection, OnResignation, OnTopicsDeleted). A handler in handle_<api>.go makes the
// checks that need no group state, and posts an event to the group's shard, which is the state of
// one partition of __consumer_offsets. The event reads that state and writes records, and the
// response waits until the records are committed.
//
// shard.go holds all groups and offsets of one partition, classic.go one classic group, and
// offsets.go the offsets. The consumer, share and streams protocols have packages of their own,
// which group_types.go connects. conversion.go converts between classic and consumer groups.
//
// Never acknowledges an offset commit or reveals an assignment before the high watermark has passed
// its record. Never uses a clock or a random source other than env's.
//
// Consumer, share and streams groups change their stored state only by replaying records, and share one
// reconciliation (package membership). A target assignment may span batches, so its epoch record comes
// last. A large target assignment is computed from a snapshot. It takes effect for its own epoch even
// if the group has moved on, so that members who keep joining and leaving cannot starve it.
//
// A group's epoch grows by one when its coordinator moves between Kafka and Ottla. Unlike in Kafka, a
// member that joins a share group while an administrator changes its offsets gets
// COORDINATOR_LOAD_IN_PROGRESS, and retries.
//
// The built-in assignors balance as Kafka's do, but may give a partition to another member.
//
// Unlike in Kafka, OffsetFetch waits until the offsets that it returns are committed, and a JoinGroup or
// SyncGroup that a new generation has overtaken gets REBALANCE_IN_PROGRESS. A group with a record of an
// unknown type never expires.
//
// Sources: KIP-62 (rebalance timeout), KIP-134 (initial rebalance delay), KIP-211 (expiry of
// offsets), KIP-345 (static members), KIP-389 (group size), KIP-394 (known member id), KIP-447
// (stable offsets), KIP-496 (OffsetDelete), KIP-518 and KIP-848 (ListGroups filters), KIP-559
// (protocol in sync), KIP-800 (reasons), KIP-814 (skip assignment), KIP-1043 (DescribeGroups v6).
package group
