// Package producerids allocates blocks of producer ids to brokers (KIP-730).
//
// Called by controller, on its queue.
//
// Never allocates an id twice.
package producerids
