package sharepartition

import (
	"math"

	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/coordinator/share"
)

// With share.version 1, a broker may not know the state archiving. A record that waits for its letter is then stored as
// available, and its delivery count tells the next leader that no attempt is left. A rejected record with a lower count is
// delivered again if its leader fails before the letter is written.

func storesArchiving(h Host) bool { return h.FeatureLevel("share.version") >= 2 }

// ExhaustedAt implements share.Leader.
func (m *Manager) ExhaustedAt(group string) int64 {
	if storesArchiving(m.host) {
		return math.MaxInt64
	}
	return membership.Number(m.host, group, deliveryLimit)
}

// hideArchiving prepares the batches of a write.
func (p *partition) hideArchiving(batches []share.Batch) {
	for i, b := range batches {
		if deliveryState(b.DeliveryState) == archiving && !storesArchiving(p.lane.host) {
			batches[i].DeliveryState = int8(available)
		}
	}
}

// recoverLetters undoes hideArchiving in a state that was read.
func (p *partition) recoverLetters() {
	limit := p.lane.ExhaustedAt(p.key.Group)
	for s := range p.all() {
		if s.state == available && int64(s.count) >= limit {
			s.become(archiving)
		}
	}
}
