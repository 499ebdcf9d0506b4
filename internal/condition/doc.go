// Package condition owns the list of what is wrong on one node right now: a stalled disk, a damaged
// replica, a suspended deletion. docs/runbooks.md describes each kind for operators.
//
// Called from any goroutine. The mechanism that detects a fault raises its condition, and clears it
// when the fault ends. Metrics, the console and `ottla explain` read the list.
//
// Never logs, decides or waits: its lock is held only to update or copy the list.
package condition
