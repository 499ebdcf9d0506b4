// Package admission owns the node-wide bounds on what clients can make a node hold: connections,
// their creation rate, request memory, parked requests, unsent responses and socket buffers.
// docs/limits.md describes them for operators.
//
// Called by env/real through env.Gate and env.Ticket, and by server, which charges each request
// and response. It applies back pressure by blocking the goroutine of an acceptor or a connection,
// so it is not a core; simulated connections have no Account.
//
// Never blocks a small request other than Produce: heartbeats, votes and incremental fetches pass
// whatever other clients hold.
//
// Sources: KIP-72 (request memory), KIP-308 and KIP-402 (connection limits), KIP-612 (creation rate).
package admission
