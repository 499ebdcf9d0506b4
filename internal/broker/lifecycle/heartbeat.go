package lifecycle

import (
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
)

// The versions of the requests that a Manager sends.
const (
	registrationVersion = 4
	heartbeatVersion    = 2
)

// schedule sends the next request after delay. If a request became due while the last one was in
// flight (sendAgain), schedule ignores delay and sends at once.
func (l *Manager) schedule(delay time.Duration) {
	if l.state == ShuttingDown {
		return
	}
	if l.sendAgain {
		delay, l.sendAgain = 0, false
	}
	if l.timer != nil {
		l.timer.Stop()
	}
	l.timer = l.queue.After(delay, "send next", l.sendNext)
}

// retry schedules the next request after a failure, with exponential backoff.
func (l *Manager) retry() {
	delay := l.sessionTimeout
	if l.consecutiveFailures < 16 { // a larger shift could overflow
		delay = min(delay, minBackoff<<l.consecutiveFailures)
	}
	if l.registered {
		// Retry at least once per heartbeat interval. With a longer backoff, the broker's session
		// could expire at a newly elected controller before the first heartbeat arrives.
		delay = min(delay, l.heartbeatInterval)
	}
	l.consecutiveFailures++
	l.sendAgain = false // after a failure, even an urgent request waits for the backoff
	l.schedule(delay)
}

// sendNext sends a registration until one succeeds, and heartbeats from then on.
func (l *Manager) sendNext() {
	switch {
	case l.state == ShuttingDown || l.state == NotRunning:
	case l.inFlight:
		l.sendAgain = true
	case l.registered:
		l.sendHeartbeat()
	default:
		l.sendRegistration()
	}
}

// send sends a request and runs onResponse on the queue.
func (l *Manager) send(event string, req protocol.Request, version int16, onResponse func(protocol.Response, error)) {
	l.inFlight = true
	l.channel.Send(nil, req, version, func(resp protocol.Response, err error) {
		l.queue.Post(event, func() {
			l.inFlight = false
			onResponse(resp, err)
		})
	})
}

func (l *Manager) sendRegistration() {
	req := protocol.NewBrokerRegistrationRequest()
	req.BrokerId, req.ClusterId, req.IncarnationId, req.Rack = l.id, l.clusterID, l.incarnation, l.rack
	req.PreviousBrokerEpoch = l.previousEpoch
	for _, dir := range l.logDirs {
		if _, failed := l.failedDirsAcked[dir]; !failed {
			req.LogDirs = append(req.LogDirs, dir)
		}
	}
	for _, e := range l.endpoints {
		req.Listeners = append(req.Listeners, protocol.BrokerRegistrationRequestListener{
			Name: e.Name, Host: e.Host, Port: e.Port, SecurityProtocol: e.SecurityProtocol,
		})
	}
	for _, f := range l.features {
		req.Features = append(req.Features, protocol.BrokerRegistrationRequestFeature{
			Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max,
		})
	}
	l.send("registration response", req, registrationVersion, func(resp protocol.Response, err error) {
		r, _ := resp.(*protocol.BrokerRegistrationResponse)
		switch {
		case err != nil || r == nil:
			l.logRegistrationFailure(err)
			l.retry()
		case r.ErrorCode != kerr.None:
			l.logRegistrationFailure(kerr.FromCode(r.ErrorCode))
			l.retry()
		default:
			if !l.everRegistered {
				l.firstEpoch.Store(r.BrokerEpoch)
			}
			l.consecutiveFailures, l.lastFailure, l.registered, l.everRegistered = 0, "", true, true
			l.epoch.Store(r.BrokerEpoch)
			l.env.Logger().Info("Registered with the controller", "broker", l.id, "epoch", r.BrokerEpoch)
			l.schedule(0)
		}
	})
}

func (l *Manager) sendHeartbeat() {
	req := protocol.NewBrokerHeartbeatRequest()
	req.BrokerId, req.BrokerEpoch, req.CurrentMetadataOffset = l.id, l.epoch.Load(), l.metadataOffset()
	req.WantFence, req.WantShutDown = !l.readyToUnfence, l.state == PendingControlledShutdown
	if l.state >= Recovery && l.cordoningSupported() {
		req.CordonedLogDirs = append([]uuid.UUID{}, l.cordonedDirs...)
	}
	for dir := range l.failedDirsAcked {
		req.OfflineLogDirs = append(req.OfflineLogDirs, dir)
	}
	slices.SortFunc(req.OfflineLogDirs, uuid.UUID.Compare)
	reportedDirs := req.OfflineLogDirs
	l.send("heartbeat response", req, heartbeatVersion, func(resp protocol.Response, err error) {
		r, _ := resp.(*protocol.BrokerHeartbeatResponse)
		switch {
		case l.state == ShuttingDown:
		case err != nil || r == nil:
			l.logHeartbeatFailure(err)
			l.retry()
		case r.ErrorCode != kerr.None:
			l.logHeartbeatFailure(kerr.FromCode(r.ErrorCode))
			if l.lostRegistration(r.ErrorCode) {
				l.registered = false
			}
			l.retry()
		default:
			l.logHeartbeatSuccess(r)
			l.consecutiveFailures, l.lastFailure = 0, ""
			l.lastHeartbeat.Store(int64(l.env.Monotonic()))
			l.fenced.Store(r.IsFenced)
			for _, dir := range reportedDirs {
				l.failedDirsAcked[dir] = true
			}
			l.onHeartbeat(r)
		}
	})
}

// lostRegistration reports whether a heartbeat error means that the broker must register again.
func (l *Manager) lostRegistration(code int16) bool {
	switch code {
	case kerr.BrokerIdNotRegistered.Code:
		return true
	case kerr.StaleBrokerEpoch.Code:
		// If the image has the registration of another incarnation, the delayed request of an
		// earlier process may have replaced this one, so the broker registers again. If the image
		// has no registration at all, an operator has removed the broker on purpose, and the broker
		// stays unregistered.
		registered := l.registeredIncarnation()
		return registered != uuid.Zero && registered != l.incarnation
	}
	return false
}

// onHeartbeat advances the state after a successful heartbeat, and schedules the next one.
func (l *Manager) onHeartbeat(r *protocol.BrokerHeartbeatResponse) {
	switch l.state {
	case Starting:
		if !r.IsCaughtUp {
			l.schedule(catchUpDelay)
			return
		}
		l.env.Logger().Debug("Caught up with the metadata log", "broker", l.id)
		l.setState(Recovery)
		if l.onCaughtUp != nil {
			l.onCaughtUp()
		}
		if l.readyToUnfence {
			l.schedule(0)
		} else {
			l.schedule(l.heartbeatInterval)
		}
	case Recovery:
		switch {
		case r.IsFenced:
			l.logStillRecovering()
		case !l.unfencedInImage():
			// The controller has unfenced the broker, but the record has not arrived here yet.
			l.schedule(catchUpDelay)
			return
		default:
			// Testcontainers waits for this phrase.
			l.env.Logger().Info("Transitioning from RECOVERY to RUNNING", "broker", l.id, "reason", "unfenced by the controller")
			l.setState(Running)
			l.notifyRunning(nil)
		}
		l.schedule(l.heartbeatInterval)
	case PendingControlledShutdown:
		switch {
		case r.ShouldShutDown:
			l.env.Logger().Info("Finished controlled shutdown", "broker", l.id)
			l.stop(nil)
		case !l.gotShutdownResponse:
			l.gotShutdownResponse = true
			l.schedule(firstShutdownDelay)
		default:
			l.env.Logger().Debug("Waiting for the controller to move leaderships", "broker", l.id)
			l.schedule(l.heartbeatInterval)
		}
	default:
		l.schedule(l.heartbeatInterval)
	}
}
