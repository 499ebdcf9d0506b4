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
func (l *Manager) noteFailure(err error) (isNew bool) {
	previous := l.lastFailure
	l.lastFailure = fmt.Sprint(err)
	return l.lastFailure != previous
}

func (l *Manager) logRegistrationFailure(err error) {
	if !l.noteFailure(err) || l.state == ShuttingDown {
		return
	}
	logger := l.env.Logger()
	switch {
	case errors.Is(err, channel.ErrNoController):
		logger.Info("Waiting for an active controller to register with", "broker", l.id)
	case errors.Is(err, kerr.DuplicateBrokerRegistration):
		// This is normal after a crash, until the session of the previous incarnation expires.
		logger.Info("Waiting to register until the session of another process with this node.id ends",
			"broker", l.id, "error", err)
	default:
		logger.Warn("The controller rejected this broker's registration; its log has the details", "broker", l.id, "error", err)
	}
}

func (l *Manager) logHeartbeatFailure(err error) {
	if !l.noteFailure(err) {
		return
	}
	logger := l.env.Logger()
	switch {
	case !errors.Is(err, channel.ErrNoController):
		logger.Warn("The controller rejected a heartbeat; check for an unregistered or duplicate node.id",
			"broker", l.id, "epoch", l.epoch.Load(), "error", err)
	case l.state != PendingControlledShutdown: // during a shutdown, stopIfControllerSilent logs it
		logger.Warn("No controller answered this broker's heartbeats for a whole session; check the quorum and the network",
			"broker", l.id, "sessionTimeout", l.sessionTimeout)
	}
}

// logHeartbeatSuccess logs that heartbeats have resumed, or that the broker was fenced or unfenced.
// Call it before the Manager's fields are updated from r, because it compares r with the previous
// response.
func (l *Manager) logHeartbeatSuccess(r *protocol.BrokerHeartbeatResponse) {
	if l.state != Running {
		return
	}
	logger := l.env.Logger()
	gap := l.env.Monotonic() - time.Duration(l.lastHeartbeat.Load())
	if l.lastFailure != "" || gap > l.sessionTimeout {
		logger.Info("Heartbeats resumed", "broker", l.id, "after", gap.Round(time.Millisecond))
	}
	switch wasFenced := l.fenced.Load(); {
	case r.IsFenced && !wasFenced:
		logger.Info("This broker is fenced until it has caught up with the metadata log", "broker", l.id)
	case !r.IsFenced && wasFenced:
		logger.Info("This broker is unfenced again", "broker", l.id)
	}
}

// logStillRecovering logs, once, why the broker is still fenced when its start takes longer than a
// heartbeat interval.
func (l *Manager) logStillRecovering() {
	if !l.readyToUnfence && !l.loggedRecovery {
		l.loggedRecovery = true
		l.env.Logger().Info("Staying fenced until the logs and settings are ready", "broker", l.id)
	}
}
