// Package alterpartition batches the ISR changes of a broker's partitions into AlterPartition
// requests, and retries them until the controller responds.
//
// Called by replica, from any goroutine, when a leader wants to expand or shrink an ISR.
//
// Never changes an ISR itself: the partition acts on the result.
//
// Sources: KIP-497, KIP-903.
package alterpartition
