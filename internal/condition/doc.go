// Package condition owns what one node knows to be wrong, and the report in which it tells a tool or another node.
// A condition is a fault of the node that lasts, such as a stalled disk or a damaged replica. docs/runbooks.md
// describes each kind for operators. The table of refusals counts the requests and connections that have failed.
//
// Called from any goroutine. The mechanism that detects a fault raises its condition, and clears it
// when the fault ends. The server feeds the table. Metrics, the console and `ottla health` read both.
//
// Never logs or waits: its locks are held only to update or copy its lists.
package condition
