package node

import (
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/raft"
)

// appliedPublisher follows the broker's publishers, so its offset is that of the last image whose
// settings the logs have. The loader's own image is newer while a publisher is busy.
type appliedPublisher struct {
	offset    atomic.Int64
	onApplied func()
}

func (*appliedPublisher) Name() string { return "AppliedOffsetPublisher" }

func (*appliedPublisher) OnControllerChange(raft.LeaderAndEpoch) {}

func (p *appliedPublisher) OnMetadataUpdate(_ *image.Delta, img *image.Image, _ image.Manifest) {
	p.offset.Store(img.Provenance.Offset)
	p.onApplied()
}
