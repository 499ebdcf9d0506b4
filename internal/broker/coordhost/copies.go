package coordhost

import (
	"github.com/ottla-io/ottla/internal/image"
	"github.com/ottla-io/ottla/internal/metadata/mirrorledger"
	"github.com/ottla-io/ottla/internal/replica"
	"github.com/ottla-io/ottla/internal/uuid"
)

// IsCopy reports whether a mirror or a restore has created a topic. A restore deletes its entry in the
// ledger when it is done, but the topic keeps a mirror's high leader epochs.
func (h *Host) IsCopy(topic uuid.UUID) bool {
	img := h.image()
	t := img.Topics.ByID(topic)
	if t == nil {
		return false
	}
	_, isMirrored := mirrorledger.ReadOnly(img.Configs.Get(image.ResourceBroker, mirrorledger.Resource)[mirrorledger.TopicKey(t.Name)], topic)
	first := img.Topics.Partition(t.Name, 0)
	return isMirrored || (first != nil && first.LeaderEpoch >= replica.MirrorEpochStep)
}
