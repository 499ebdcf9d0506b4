// Package sharepartition is the partition leader's part of share groups: share sessions, the
// acquisition of records under a lock, acknowledgements, delivery counts and dead-letter topics.
//
// Called by server (ShareFetch, ShareAcknowledge) and by the image publisher, from any goroutine. Each
// group has a queue of its own (lane), so that a read from a slow disk holds up no other group. Records
// that are not in the page cache are first read by a job, so that they hold up no other partition either.
//
// Never confirms an acknowledgement, or redelivers a released record, before the share coordinator
// has stored the change. Acquisitions are not stored. While the coordinator is unavailable, a
// share-partition keeps its locks and retries. When the coordinator fences it, it is dropped and read
// again, which releases its locks as a leader change does.
//
// Never archives a record at the delivery limit before a topic has acknowledged its dead letter (forwarder.go).
//
// A share-partition stores its start offset before the first delivery.
//
// After an unclean election, the stored state can reach beyond the log's end. Loading then rewinds it
// to the start of the leader epoch (stored_state.go). If the log has already grown past the stored
// state, the loss goes unnoticed, and the group skips the records in between.
//
// A start offset that an administrator has set beyond the log's end is kept, as in Kafka. To tell the
// two cases apart, the share coordinator reports in a tagged field that no delivery has changed the
// state. A Kafka coordinator cannot, and neither can one that has loaded a log from which the reset was
// pruned. Such an offset is then rewound, and records are delivered again.
//
// Sources: KIP-932, KIP-1191 (dead-letter topics), KIP-1206 (record limit), KIP-1222 (renewal).
package sharepartition
