// Package assignor computes target assignments: Uniform and Range for consumer groups, Shared for
// share groups, Tasks for streams groups. All are pure and deterministic functions.
//
// They keep the properties that Kafka documents (balance, stickiness, co-partitioning). Except for
// Range they need not pick the same member for a partition as Kafka would.
//
// Called by the group protocols. Never changes a group.
package assignor
