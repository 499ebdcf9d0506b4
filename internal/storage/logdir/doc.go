// Package logdir owns a broker's log directories (KIP-112, KIP-113, KIP-858). It locks them; loads,
// creates, moves and deletes their logs; writes the checkpoints; and runs the periodic tasks.
//
// Called by node and replica, from any goroutine. Never keeps a timer for a single log: each
// periodic task visits all logs.
//
// Checkpoints and retention walk all logs, so the list of logs stays sorted between their runs. The
// periodic checkpoints also reveal the failure of an idle disk. The checkpoints are rewritten before a
// deleted log's name is used again, because their entries have no topic id.
package logdir
