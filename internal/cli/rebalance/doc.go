// Package rebalance is the command rebalance. It surveys a cluster, has package balance plan the
// moves, prints the plan, and carries it out in throttled batches. docs/design/appendix.md explains
// how a run survives its own death and that of a broker.
//
// Called by package cli. It uses only Kafka's admin APIs, so it works on Kafka too.
//
// Never changes a setting or starts a move before its journal in the cluster says so, never touches
// a reassignment that is not its own, and never asks for an unclean election.
//
// Sources: KIP-73 (throttles), KIP-113 (directories), KIP-455 (reassignments), KIP-1066 (cordoning).
package rebalance
