// Package balancer runs continuous balancing on the active controller: it collects the brokers'
// disk reports, decides what may move, plans with package balance, and starts and ends the moves.
//
// Called by the metadata loader and by the handler of the brokers' reports, from any goroutine. It
// has an env.Queue of its own, reads only images, and plans in a background job. The controller's
// queue sees only the finished changes, and refuses those whose image is outdated.
//
// Never connects to a broker, never changes a throttle setting, and never changes a reassignment
// that its ledger does not list. While it is off and its ledger is empty, it posts no event.
//
// # Design
//
// The balancer keeps the rules of docs/design/8-self-healing.md.
//
//   - The controller connects to no broker, so each broker sends its directories and log sizes in a
//     private request (package usage). One running broker without a report pauses the balancer, because
//     that broker's disks would look empty.
//   - After each plan, the background job rests for ten times as long as the plan took. A plan is kept
//     for 30 intervals, or until brokers, directories, settings or an operator change something.
//   - The controller takes a change as one batch. It refuses the batch if the ledger or a partition
//     epoch has changed, or if another reassignment has started.
//   - The ledger lists each running move with its target, and is written in the same batch as the
//     partition changes. The next active controller thus knows the moves. A reassignment with another
//     target is an operator's.
//   - The receiving broker finds its moves in the ledger, and applies a throttle of its own, so there
//     is no setting to restore. Records that are written after the move's start count against that
//     throttle only as far as they take the lag to a new low.
//   - A broker starts the moves between its directories that the ledger lists, and cancels a move that
//     leaves the ledger unfinished.
//   - Every controller notes from the images when a broker was fenced, and when an operator changed an
//     assignment. A failover therefore resets no timer.
//
// Three things keep moves from going on for ever. The planner ignores small imbalances. Moves that even
// out brokers fill a disk to a lower level than the one to which a full disk is emptied. And once
// replicas have left a full disk, no more leave it for space until their files are deleted.
//
// A broker that an operator has emptied stays empty until it gets a replica, is uncordoned or unregistered,
// or starts with only new disks. The balancer may refill it if the operator pauses for more than 30 s
// between moves, or empties it while the balancer is off.
//
// At most 100 moves run at once. A broker receives, and a leader sends, at most 20 replicas and ten
// seconds' worth of bytes at once; a larger log travels alone. The balancer cancels a move only if the
// partition keeps its leader, its ELR and min.insync.replicas without the new replicas.
package balancer
