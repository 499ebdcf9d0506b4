// Package safestop owns `ottla cluster safe-to-stop`, which says whether the quorum and the partitions
// stay writable without one node.
//
// Called by serve, whose command cluster has it as a subcommand. It uses only Kafka's admin APIs,
// and two private fields of DescribeLogDirs.
//
// Never changes the cluster, and never reports a node as safe on the strength of a replica or a
// voter that has not shown a sign of life during the check.
package safestop
