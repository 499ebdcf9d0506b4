// Package coordinator is the runtime under a coordinator whose state lives in a partition of an internal topic:
// one Shard per partition that this node leads, each a core on its own queue. A shard is loaded by replaying the
// partition's log in bounded chunks. Afterwards an event computes records and an answer from state, the records
// are replayed and join the open batch, and the answer waits until the high watermark has passed them.
//
// Called by coordinator/group; by the image publisher (Load on election, Unload on resignation), from any
// goroutine. All methods of Shard and of the State above it run on the shard's queue.
//
// Never rolls state back. A batch is opened only if the partition is writable; if its append fails all the same,
// the shard is loaded again. What was appended and may still be lost (the node was deposed) is forgotten together with the
// whole shard, and everybody who waits for it is told to look for the new coordinator.
//
// A shard appends its open batch after the events that are already queued, so that their writes share
// it (write.go). A high watermark counts only while the broker leads in the shard's epoch (shard.go).
// An event may also wait until its records are on this node's disk (durability.go).
// Mass deletions are split into batches below max.message.bytes.
//
// Sources: KIP-848 (section on the new group coordinator), KIP-447 (fetching waits for pending offsets).
package coordinator
