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
// # Large responses
//
// 2,000 clients that each ask for 1 MB of metadata would make a node build 2 GB at once. Such a request
// therefore waits for a Turn, which is room in a semaphore of bytes (turns.go). Only the size of Metadata is
// known beforehand. Other responses are charged once they are built. Slots bound how many listings are built at
// once (slots.go), and a request holds nothing while it waits for a coordinator.
//
// No bound counts cores or time. On a busy node, the holder of one of a few turns would wait for a core,
// and the whole crowd would wait for that holder.
//
// Equal responses share their memory (bodies.go), so that a crowd which asks for the same pays only for its
// sockets. While requests wait for a turn, the sweep closes stalled readers until the others hold half of
// the limit. Clients that never read can thus delay a large request, but not stop it.
//
// # Socket buffers
//
// No fixed size suits both a rack and a region, so the kernel tunes each buffer unless the operator
// sets a size. That alone would let each stalled connection hold megabytes. On Linux, accepted sockets
// therefore have two bounds. A socket's unsent bytes are limited to 5 ms of its rate, between 128 KiB
// and 1 MiB (package env/real). And all buffers share a budget (socket_buffers.go).
//
// A buffer whose growth does not fit into the budget is set back at once. Idle and large buffers then
// shrink until a quarter of the budget is free. When there is room again, the kernel resumes tuning the
// buffer. Before Linux 5.14, the buffer only gets its previous size, which net.core.rmem_max or
// wmem_max can clip.
//
// Outbound connections are not charged, because a node has only a few for each peer.
//
// # Figures
//
// A budget of 48 MiB holds the same 1 MB of metadata for about 375 slow clients, but different responses of
// that size for only 48. A reader counts as stalled if the node could not write 32 KiB to it in 10 s. At
// twice the budget, the node closes its slowest readers at once. Large requests are grouped into lanes by
// API and size, and each lane keeps an eighth of queued.max.request.bytes available.
//
// Sources: KIP-72 (request memory), KIP-308 and KIP-402 (connection limits), KIP-612 (creation rate).
package admission
