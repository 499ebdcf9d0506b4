// Package rebalance is the command rebalance. It surveys a cluster, has package balance plan the
// moves, prints the plan, and carries it out in throttled batches.
//
// Called by package cli. It uses only Kafka's admin APIs, so it works on Kafka too.
//
// Never changes a setting or starts a move before its journal in the cluster says so, never touches
// a reassignment that is not its own, and never asks for an unclean election.
//
// # A run
//
// The command surveys, plans and executes until a plan is empty (execute.go). After three plans it no
// longer evens out sizes, because they may keep drifting. It checks each batch against the present
// assignments, topic ids and free space.
//
// A killed run must be resumable from any machine, and must then put back the throttles that it found.
// So the run keeps a journal of its progress in the cluster; docs/formats.md has the format.
//
//   - The journal is written before what it describes. Undoing something that never happened is
//     harmless.
//   - The plan is not stored. A resumed run waits for the recorded batch, and then plans again.
//   - The newest process owns the run. It writes its own name, waits a second, and reads the state. The
//     previous owner checks the name before each write and at each poll, and exits. Kafka's APIs have
//     no conditional write, so a process that is frozen between its check and its write can still start
//     one batch that is not recorded.
//
// A batch adds its entries to the topics' throttle lists, and removes them afterwards, so an operator's
// entries stay. A list of "*" is not touched. Only a broker itself accepts a change of its settings, so
// the previous rates of a fenced broker stay in the journal until a later run restores them. A rate
// without list entries throttles no replication.
//
// The run checks every 100 ms that no other tool has deleted its throttle. With --remove-brokers or
// --topic, it exits with 0 once it has met that request, even if other partitions could not move.
//
// To find a move that never ends, the run compares the lowest backlog of successive periods, each an
// eighth of --stall-timeout. Single samples would mislead, because Kafka's throttle copies in bursts.
//
// # What the command infers
//
// Kafka's APIs do not say everything that the planner needs, so the command infers three facts:
//
//   - A broker is sick if more than half of its replicas are out of sync. A sick broker without
//     replicas shows only when moves to it stall.
//   - Two directories share a volume if they have the same host and capacity, and their used bytes
//     agree and cover all their logs. Containers with host names of their own count as separate, but
//     the check of free space before each batch still applies.
//   - The user may not describe a topic that appears in DescribeLogDirs and not in Metadata. A topic
//     that is only on brokers that are down stays hidden.
//
// A replica of a failed directory stays if no other broker can take it. The plan says so, and a plain
// --execute exits with 1. Partitions leave a wholly cordoned broker only to empty it or to relieve its
// disk.
//
// A second Ctrl-C interrupts the cleanup that the first one has started.
//
// Sources: KIP-73 (throttles), KIP-113 (directories), KIP-455 (reassignments), KIP-1066 (cordoning).
package rebalance
