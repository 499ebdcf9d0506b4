// Package image owns a node's view of the cluster: the immutable Image of the metadata log, the
// Delta from one image to the next, the Loader that follows the log, and the generator of
// snapshots.
//
// Called by raft, which delivers commits, snapshots and leader changes to the Loader, and by broker
// and controller, which publish and read images. Any goroutine may read an Image. A Delta belongs
// to the Loader's queue until it is published.
//
// Never makes a decision of its own: it replays the log as it is. Never publishes an image before
// it has caught up with the high watermark once, or in the middle of a metadata transaction.
//
// A new image shares all unchanged data with the old one, so adding a topic to 100,000 others
// copies none of them.
//
// Sources: KIP-631 (records, broker lifecycle), KIP-630 (snapshots), KIP-868 (metadata
// transactions), KIP-966 (eligible leader replicas).
package image
