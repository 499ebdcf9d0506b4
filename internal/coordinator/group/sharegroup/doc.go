// Package sharegroup is the group coordinator's part of share groups (KIP-932): membership,
// assignment, and the record of which partitions have state in the share coordinator.
//
// Called by group, on the queue of the group's shard. The state itself is in coordinator/share, the
// delivery of records in coordinator/sharepartition.
//
// It chooses where the group starts in a partition when a member subscribes to it (starts.go).
//
// Never assigns a partition before its state is initialized. Never creates or deletes state before
// the intent to do so is committed, so that no state is left without a group that knows of it.
package sharegroup
