package lifecycle

import (
	"errors"
	"fmt"
	"time"

	"github.com/ottla-io/ottla/internal/broker/channel"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

// noteFailure remembers err and reports whether it differs from the previous failure. Requests are
// retried many times a second, so the callers log a failure only when its error changes.
func (m *Manager) noteFailure(err error) (isNew bool) {
	previous := m.lastFailure
	m.lastFailure = fmt.Sprint(err)
	return m.lastFailure != previous
}

func (m *Manager) logRegistrationFailure(err error) {
	if !m.noteFailure(err) || m.state == ShuttingDown {
		return
	}
	logger := m.env.Logger()
	switch {
	case errors.Is(err, channel.ErrNoController):
		logger.Info("Waiting for an active controller to register with", "broker", m.id)
	case errors.Is(err, kerr.DuplicateBrokerRegistration):
		// This is normal after a crash, until the session of the previous incarnation expires.
		logger.Info("Waiting to register until the session of another process with this node.id ends",
			"broker", m.id, "error", err)
	default:
		logger.Warn("The controller rejected this broker's registration; its log has the details", "broker", m.id, "error", err)
	}
}

func (m *Manager) logHeartbeatFailure(err error) {
	if !m.noteFailure(err) {
		return
	}
	logger := m.env.Logger()
	switch {
	case !errors.Is(err, channel.ErrNoController):
		logger.Warn("The controller rejected a heartbeat; check for an unregistered or duplicate node.id",
			"broker", m.id, "epoch", m.epoch.Load(), "error", err)
	case m.state != PendingControlledShutdown: // during a shutdown, stopIfControllerSilent logs it
		logger.Warn("No controller answered this broker's heartbeats for a whole session; check the quorum and the network",
			"broker", m.id, "sessionTimeout", m.sessionTimeout)
	}
}

// logHeartbeatSuccess logs that heartbeats have resumed, or that the broker was fenced or unfenced.
// Call it before the Manager's fields are updated from r, because it compares r with the previous
// response.
func (m *Manager) logHeartbeatSuccess(r *protocol.BrokerHeartbeatResponse) {
	if m.state != Running {
		return
	}
	logger := m.env.Logger()
	gap := m.HeartbeatSilence()
	if m.lastFailure != "" || gap > m.sessionTimeout {
		logger.Info("Heartbeats resumed", "broker", m.id, "after", gap.Round(time.Millisecond))
	}
	switch wasFenced := m.fenced.Load(); {
	case r.IsFenced && !wasFenced:
		logger.Info("This broker is fenced until it has caught up with the metadata log", "broker", m.id)
	case !r.IsFenced && wasFenced:
		logger.Info("This broker is unfenced again", "broker", m.id)
	}
}

// logStillRecovering logs, once, why the broker is still fenced when its start takes longer than a
// heartbeat interval.
func (m *Manager) logStillRecovering() {
	if !m.readyToUnfence && !m.loggedRecovery {
		m.loggedRecovery = true
		m.env.Logger().Info("Staying fenced until the logs and settings are ready", "broker", m.id)
	}
}

// warnOfRareHeartbeats only warns, because the session timeout that counts is the active controller's.
func (m *Manager) warnOfRareHeartbeats() {
	if 2*m.heartbeatInterval > m.sessionTimeout {
		m.env.Logger().Warn("This broker may be fenced between two heartbeats; lower broker.heartbeat.interval.ms to half of broker.session.timeout.ms or less",
			"broker", m.id, "interval", m.heartbeatInterval, "sessionTimeout", m.sessionTimeout)
	}
}
