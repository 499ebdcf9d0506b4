package controller

import (
	"time"

	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/registration"
)

// Session is what the active controller knows about a broker from its heartbeats.
type Session struct {
	Broker         int32
	SinceHeartbeat time.Duration // negative if the broker has no session
	Timeout        time.Duration
	MetadataOffset int64 // -1 if unknown
}

// Sessions calls done on the controller's queue, with nil on a standby. Any goroutine.
func (c *Controller) Sessions(done func([]Session)) {
	c.queue.Post("sessions", func() {
		var all []Session
		if h := c.state.cluster.heartbeats; h != nil {
			for _, id := range h.ids() {
				if b := c.state.cluster.broker(id); b != nil {
					all = append(all, Session{id, h.tracker.age(brokerEpoch{id, b.epoch}), h.tracker.session, h.brokers[id].metadataOffset})
				}
			}
		}
		done(all)
	})
}

func (t *tracker) age(b brokerEpoch) time.Duration {
	t.mu.Lock()
	defer t.mu.Unlock()
	if at, ok := t.heard[b]; ok {
		return t.now() - at
	}
	return -1
}

// countElections counts the unclean elections among the records that this controller appends.
func (m *Metrics) countElections(batch []metadata.Versioned) {
	for _, v := range batch {
		if r, ok := v.Record.(*metadata.PartitionChangeRecord); ok && r.LeaderRecoveryState == registration.Recovering {
			m.UncleanElections.Add(1)
		}
	}
}
