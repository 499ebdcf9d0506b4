package cluster

import (
	"log/slog"
	"maps"
	"math"
	"slices"

	"github.com/ottla-io/ottla/internal/protocol"
)

// BrokerState is a state of the machine that heartbeats drive (Kafka's BrokerControlState).
//
//	Fenced ⇄ Unfenced → ControlledShutdown → ShutdownNow
//
// A broker that asks to shut down skips ControlledShutdown if it is fenced or leads no partition.
type BrokerState int

const (
	// Fenced brokers lead no partition and are hidden from clients.
	Fenced BrokerState = iota
	// Unfenced brokers may lead partitions and join ISRs.
	Unfenced
	// ControlledShutdown lasts until the other brokers have replayed the records that moved this
	// broker's leaderships.
	ControlledShutdown
	// ShutdownNow permits the broker to stop. The broker is fenced.
	ShutdownNow
)

// Transition is the effect of one heartbeat. From equals To for most heartbeats.
type Transition struct {
	From, To BrokerState
	// Postponed is set if another operation on the broker is still in progress. The heartbeat then
	// has no effect, and the broker repeats its request in its next heartbeat.
	Postponed bool
}

// Heartbeat validates a heartbeat and moves the broker to its next state. The caller must write the
// records that the transition implies before it sends the response.
func (m *Manager) Heartbeat(req *protocol.BrokerHeartbeatRequest,
	leadsPartitions bool) (*protocol.BrokerHeartbeatResponse, Transition, error) {
	id, h := req.BrokerId, m.heartbeats
	if err := m.CheckBrokerEpoch(id, req.BrokerEpoch); err != nil {
		// The request handler opened a session for this heartbeat before it was validated, so
		// remove that session again. Sessions expire one at a time, and a session of an invalid
		// broker would delay the expiry of real ones.
		h.tracker.remove(Incarnation{id, req.BrokerEpoch})
		return nil, Transition{}, err
	}
	registrationOffset, _ := m.registrationOffsets.Get(id)
	resp := protocol.NewBrokerHeartbeatResponse()
	resp.IsCaughtUp = req.CurrentMetadataOffset >= registrationOffset

	s := h.brokers[id]
	if m.busy[id] {
		s.metadataOffset = req.CurrentMetadataOffset
		resp.IsFenced = s.fenced
		return resp, Transition{Postponed: true}, nil
	}
	t := Transition{From: s.state(), To: h.nextState(s, req, resp.IsCaughtUp, leadsPartitions)}
	resp.IsFenced = t.To == Fenced || t.To == ShutdownNow
	resp.ShouldShutDown = t.To == ShutdownNow
	h.update(id, resp.IsFenced, req.CurrentMetadataOffset)
	if resp.ShouldShutDown {
		// End the session now, so that the broker can register again at once after a restart.
		// (Kafka lets the session expire.)
		h.tracker.remove(Incarnation{id, req.BrokerEpoch})
	}
	return resp, t, nil
}

// nextState returns the state that a heartbeat moves a broker to. caughtUp says that the broker has
// replayed its own registration record.
func (h *heartbeatManager) nextState(s *heartbeatState, req *protocol.BrokerHeartbeatRequest,
	caughtUp, leadsPartitions bool) BrokerState {
	switch s.state() {
	case Fenced:
		switch {
		case req.WantShutDown:
			return ShutdownNow
		case req.WantFence || !caughtUp:
			return Fenced
		}
		return Unfenced

	case Unfenced:
		switch {
		case req.WantShutDown && leadsPartitions && !req.WantFence:
			return ControlledShutdown
		case req.WantShutDown:
			return ShutdownNow
		case req.WantFence:
			return Fenced
		}
		return Unfenced

	default: // ControlledShutdown
		// The broker keeps running until every active broker knows the new leaders. Otherwise the
		// active brokers would direct clients to a broker that has stopped.
		lowest := h.lowestActiveOffset()
		if leadsPartitions || lowest < s.controlledShutdownOffset {
			h.logger.Debug("Controlled shutdown is waiting",
				"broker", req.BrokerId, "leadsPartitions", leadsPartitions, "shutdownOffset", s.controlledShutdownOffset,
				"lowestActiveOffset", lowest)
			return ControlledShutdown
		}
		return ShutdownNow
	}
}

// SetControlledShutdownOffset stores the offset at which a broker lost its leaderships. Only the
// first call of a controlled shutdown has an effect.
func (m *Manager) SetControlledShutdownOffset(id int32, offset int64) {
	if s := m.heartbeats.brokers[id]; s != nil && !s.fenced && s.controlledShutdownOffset < 0 {
		s.controlledShutdownOffset = offset
	}
}

// heartbeatManager holds what the active controller learns from heartbeats (Kafka's
// BrokerHeartbeatManager). This state is not in the log; a new active controller derives it from
// the registrations.
type heartbeatManager struct {
	logger  *slog.Logger
	tracker *HeartbeatTracker
	brokers map[int32]*heartbeatState
}

type heartbeatState struct {
	fenced bool
	// metadataOffset is the last offset that the broker has replayed, or -1 if unknown.
	metadataOffset int64
	// controlledShutdownOffset is the offset that every active broker must replay before this
	// broker may stop. It is -1 outside a controlled shutdown.
	controlledShutdownOffset int64
}

func (s *heartbeatState) inControlledShutdown() bool { return s.controlledShutdownOffset >= 0 }

func (s *heartbeatState) state() BrokerState {
	switch {
	case s.inControlledShutdown():
		return ControlledShutdown
	case s.fenced:
		return Fenced
	}
	return Unfenced
}

// register is called when a broker's registration is added or changed. It keeps the broker's
// metadata offset if the broker was fenced or unfenced, and otherwise resets it to unknown.
func (h *heartbeatManager) register(id int32, fenced bool) {
	s, offset := h.brokers[id], int64(-1)
	switch {
	case s == nil:
		h.brokers[id] = &heartbeatState{fenced: fenced, metadataOffset: -1, controlledShutdownOffset: -1}
	case s.fenced != fenced:
		offset = s.metadataOffset
	}
	h.update(id, fenced, offset)
}

// update sets the heartbeat state of a registered broker.
func (h *heartbeatManager) update(id int32, fenced bool, metadataOffset int64) {
	s := h.brokers[id]
	s.fenced, s.metadataOffset = fenced, metadataOffset
	if fenced {
		s.controlledShutdownOffset = -1 // a fenced broker may stop at once
	}
}

func (h *heartbeatManager) remove(id int32) { delete(h.brokers, id) }

// lowestActiveOffset returns the metadata offset of the slowest active broker, or math.MaxInt64 if
// no broker is active.
func (h *heartbeatManager) lowestActiveOffset() int64 {
	lowest := int64(math.MaxInt64)
	for _, s := range h.brokers {
		if !s.fenced && !s.inControlledShutdown() {
			lowest = min(lowest, s.metadataOffset)
		}
	}
	return lowest
}

func (h *heartbeatManager) sortedBrokerIDs() []int32 { return slices.Sorted(maps.Keys(h.brokers)) }
