package lifecycle

import (
	"errors"
	"fmt"
	"time"

	"github.com/ottla-io/ottla/internal/broker/channel"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

// Requests are retried many times a second, so a failure is logged only when its error changes.
func (l *Manager) isNewFailure(err error) bool {
	previous := l.lastFailure
	l.lastFailure = fmt.Sprint(err)
	return l.lastFailure != previous
}

func (l *Manager) logRegistrationFailure(err error) {
	if !l.isNewFailure(err) || l.state == ShuttingDown {
		return
	}
	log := l.env.Logger()
	switch {
	case errors.Is(err, channel.ErrNoController):
		log.Info("Waiting for an active controller to register with", "broker", l.id)
	case errors.Is(err, kerr.DuplicateBrokerRegistration):
		// This is normal after a crash, until the session of the previous incarnation expires.
		log.Info("Waiting to register until the session of another process with this node.id ends",
			"broker", l.id, "error", err)
	default:
		log.Warn("The controller rejected this broker's registration; its log has the details", "broker", l.id, "error", err)
	}
}

func (l *Manager) logHeartbeatFailure(err error) {
	if !l.isNewFailure(err) {
		return
	}
	log := l.env.Logger()
	switch {
	case !errors.Is(err, channel.ErrNoController):
		log.Warn("The controller rejected a heartbeat; check for an unregistered or duplicate node.id",
			"broker", l.id, "epoch", l.epoch.Load(), "error", err)
	case l.state != PendingControlledShutdown: // stopIfControllerSilent reports that case
		log.Warn("No controller answered this broker's heartbeats for a whole session; check the quorum and the network",
			"broker", l.id, "sessionTimeout", l.sessionTimeout)
	}
}

// logHeartbeatSuccess runs before the response is recorded, so that it can compare with the last one.
func (l *Manager) logHeartbeatSuccess(r *protocol.BrokerHeartbeatResponse) {
	if l.state != Running {
		return
	}
	log := l.env.Logger()
	gap := l.env.Monotonic() - time.Duration(l.lastHeartbeat.Load())
	if l.lastFailure != "" || gap > l.sessionTimeout {
		log.Info("Heartbeats resumed", "broker", l.id, "after", gap.Round(time.Millisecond))
	}
	switch wasFenced := l.fenced.Load(); {
	case r.IsFenced && !wasFenced:
		log.Info("This broker is fenced until it has caught up with the metadata log", "broker", l.id)
	case !r.IsFenced && wasFenced:
		log.Info("This broker is unfenced again", "broker", l.id)
	}
}

// logStillRecovering explains, once, a start that takes longer than a heartbeat interval.
func (l *Manager) logStillRecovering() {
	if !l.readyToUnfence && !l.loggedRecovery {
		l.loggedRecovery = true
		l.env.Logger().Info("Staying fenced until the logs and settings are ready", "broker", l.id)
	}
}
