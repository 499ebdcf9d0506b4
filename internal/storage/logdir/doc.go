// Package logdir owns a broker's log directories (KIP-112, KIP-113, KIP-858): it locks them, loads,
// creates, moves and deletes their logs, writes the checkpoints and runs the periodic tasks.
// Packages node and replica call it, from any goroutine. It never keeps a timer per log.
package logdir
