package tiered

import (
	"fmt"

	"github.com/ottla-io/ottla/internal/storage"
)

// Messages of format 0 and 1 have no leader epoch, and are uploaded under epoch 0. A Kafka replica does not know
// that epoch. As the leader it would delete those uploads, after the others have deleted their local segments.

// checkOldFormat is a step that fails if a segment starts with such messages, unless all replicas run Ottla.
func (p *partition) checkOldFormat(log *storage.Log, u *upload, done func(error)) {
	if len(u.Epochs()) == 0 || u.Epochs()[0].Epoch > 0 {
		done(nil)
		return
	}
	if epoch, err := batchEpoch(log, max(u.Base, log.StartOffset())); err != nil || epoch >= 0 {
		done(err)
		return
	}
	state := p.m.img.Topics.Partition(p.id.Topic, p.id.Partition)
	if state == nil {
		done(errNotLeader)
		return
	}
	forEach(state.Replicas, func(broker int32, done func(error)) {
		p.m.checkRunsOttla(broker, func(err error) {
			if err != nil {
				err = fmt.Errorf("the segment at offset %d has messages of format 0 or 1, whose upload a Kafka leader would delete; "+
					"uploads resume when all replicas run Ottla and respond: %w", u.Base, err)
			}
			done(err)
		})
	}, done)
}

// checkRunsOttla asks a broker, and calls done on the queue.
func (m *Manager) checkRunsOttla(broker int32, done func(error)) {
	if broker == m.node.NodeID {
		done(nil)
		return
	}
	finish := m.onQueue(done)
	m.host.RunsOttla(broker, func(isOttla bool, err error) {
		switch {
		case err != nil:
			finish(fmt.Errorf("broker %d: %w", broker, err))
		case !isOttla:
			finish(fmt.Errorf("broker %d runs Kafka", broker))
		default:
			finish(nil)
		}
	})
}
