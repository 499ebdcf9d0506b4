// Package report sends the controllers what a broker knows about a fault: the ends of its logs that
// have no leader, a stalled disk, and the nodes that do not respond to it. It also holds the Relay,
// with which a standby controller passes a report on.
//
// Called by node, by the metadata loader and by the repair of damaged replicas, from any goroutine.
// The work runs on an env.Queue.
//
// Never decides anything: the controller does. Never sends a request while all is well. Its queue
// never waits for a disk, or for a lock that a hung append may hold.
package report
