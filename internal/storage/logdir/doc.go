// Package logdir owns a broker's log directories (KIP-112, KIP-113, KIP-858). It locks them; loads,
// creates, moves and deletes their logs; writes the checkpoints; and runs the periodic tasks.
//
// Called by node and replica, from any goroutine. Never keeps a timer for a single log: each
// periodic task visits all logs.
package logdir
