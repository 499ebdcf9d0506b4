// Package channel carries a node's requests to the active controller (Kafka's
// NodeToControllerChannelManager). It follows quorum leadership, retries across failovers, keeps
// forwarded changes in their order, and wraps client requests in envelopes.
//
// Called by the broker's parts from any goroutine, and by raft on a leader change.
//
// Never interprets a response beyond NOT_CONTROLLER and whether it accepts a change, and never
// holds a request past its timeout.
//
// Sources: KIP-590.
package channel
