// Package sharepartition is the partition leader's part of share groups: share sessions, the
// acquisition of records under a lock, acknowledgements, delivery counts and dead-letter topics.
//
// Called by server (ShareFetch, ShareAcknowledge) and by the image publisher, from any goroutine. Each
// group has a queue of its own (lane), so that a read from a slow disk holds up no other group.
//
// Never confirms an acknowledgement, or redelivers a released record, before the share coordinator
// has stored the change. Acquisitions are not stored. While the coordinator is unavailable, a
// share-partition keeps its locks and retries. When the coordinator fences it, it is dropped and read
// again, which releases its locks as a leader change does.
//
// Sources: KIP-932, KIP-1191 (dead-letter topics), KIP-1206 (record limit), KIP-1222 (renewal).
package sharepartition
