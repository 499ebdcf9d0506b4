package image

import (
	"time"

	"github.com/ottla-io/ottla/internal/raft"
)

// Publisher is Kafka's MetadataPublisher: it receives every new image. Its methods run on the
// Loader's queue, in the order in which the publishers were added, and must not block. Slow work
// belongs on the publisher's own queue.
type Publisher interface {
	// Name identifies the publisher in log lines.
	Name() string
	// OnMetadataUpdate delivers the next image and its changes. A publisher's first delta starts
	// from the empty image.
	OnMetadataUpdate(d *Delta, img *Image, m Manifest)
	// OnControllerChange reports the quorum's leader. It is first called right after the
	// publisher's first OnMetadataUpdate.
	OnControllerChange(l raft.LeaderAndEpoch)
}

// Manifest is Kafka's LoaderManifest: it describes where an update came from.
type Manifest struct {
	// Snapshot is set if the update came from a snapshot, or is the publisher's first.
	Snapshot bool
	Bytes    int64         // the size of the replayed batches, or of the snapshot
	Elapsed  time.Duration // the time spent on reading and replaying
}
