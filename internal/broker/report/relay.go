package report

import (
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/protocol"
)

const (
	// maxRelayed bounds the reports that are on their way to the active controller.
	maxRelayed = 1000
	// relayIdle is how long the connection stays open after the last report.
	relayIdle = 10 * time.Second
)

// Relay passes on the reports of brokers that reach this standby controller, but not the active one.
type Relay struct {
	network Network
	queue   env.Queue

	// Only functions that run on the queue access the fields below.
	active    *peer
	idleTimer env.Timer
}

// NewRelay returns a Relay without a connection.
func NewRelay(n Network) *Relay {
	return &Relay{network: n, queue: n.Env.NewQueue("report-relay"), active: &peer{id: n.NodeID}}
}

// Forward sends a report on if it lists the quorum's leader as silent. It may be called from any
// goroutine.
func (r *Relay) Forward(req *protocol.ReportRequest) {
	leader := r.network.Quorum.LeaderAndEpoch().LeaderID
	if req.Relayed || leader == r.network.NodeID || !slices.Contains(req.Health.SilentControllers, leader) {
		return
	}
	relayed := &protocol.ReportRequest{BrokerID: req.BrokerID, BrokerEpoch: req.BrokerEpoch, Relayed: true, Health: req.Health}
	r.queue.Post("relay", func() {
		if r.active.id != leader {
			r.active.close()
			r.active = &peer{id: leader}
		}
		if r.active.inFlight >= maxRelayed || r.active.isPaused(r.network.Env.Monotonic()) {
			return
		}
		r.active.send(&r.network, r.queue, relayed, func(*protocol.ReportResponse) {})
		if r.idleTimer != nil {
			r.idleTimer.Stop()
		}
		r.idleTimer = r.queue.After(relayIdle, "close relay connection", r.active.close)
	})
}

// Close closes the connection and stops relaying.
func (r *Relay) Close() {
	r.queue.Post("close", func() { r.active.close() })
	r.queue.Close(nil)
}
