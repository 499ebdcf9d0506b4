package lifecycle

import (
	"maps"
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
func (m *Manager) schedule(delay time.Duration) {
	if m.state == ShuttingDown {
		return
	}
	if m.sendAgain {
		delay, m.sendAgain = 0, false
	}
	if m.timer != nil {
		m.timer.Stop()
	}
	m.timer = m.queue.After(delay, "send next", m.sendNext)
}

// retry schedules the next request after a failure, with exponential backoff.
func (m *Manager) retry() {
	delay := min(m.sessionTimeout, maxBackoff)
	if m.consecutiveFailures < 16 { // a larger shift could overflow
		delay = min(delay, minBackoff<<m.consecutiveFailures)
	}
	if m.registered {
		// Retry at least once per heartbeat interval. With a longer backoff, the broker's session
		// could expire at a newly elected controller before the first heartbeat arrives.
		delay = min(delay, m.heartbeatInterval)
	} else if m.previousEpoch >= 0 {
		delay = min(delay, maxResumeBackoff)
	}
	m.consecutiveFailures++
	m.sendAgain = false // after a failure, even an urgent request waits for the backoff
	m.schedule(delay)
}

// sendNext sends a registration until one succeeds, and heartbeats from then on.
func (m *Manager) sendNext() {
	switch {
	case m.state == ShuttingDown || m.state == NotRunning:
	case m.inFlight:
		m.sendAgain = true
	case m.registered:
		m.sendHeartbeat()
	default:
		m.sendRegistration()
	}
}

// send sends a request and runs onResponse on the queue.
func (m *Manager) send(event string, req protocol.Request, version int16, onResponse func(protocol.Response, error)) {
	m.inFlight = true
	m.channel.Send(nil, req, version, func(resp protocol.Response, err error) {
		m.queue.Post(event, func() {
			m.inFlight = false
			onResponse(resp, err)
		})
	})
}

func (m *Manager) sendRegistration() {
	req := protocol.NewBrokerRegistrationRequest()
	req.BrokerId, req.ClusterId, req.IncarnationId, req.Rack = m.id, m.clusterID, m.incarnation, m.rack
	req.PreviousBrokerEpoch = m.previousEpoch
	req.SetEnforcesMirrors()
	req.UnknownTags = protocol.WithBrokerFile(req.UnknownTags, m.file)
	for _, dir := range m.logDirs {
		if _, failed := m.failedDirsAcked[dir]; !failed {
			req.LogDirs = append(req.LogDirs, dir)
		}
	}
	for _, e := range m.endpoints {
		req.Listeners = append(req.Listeners, protocol.BrokerRegistrationRequestListener{
			Name: e.Name, Host: e.Host, Port: e.Port, SecurityProtocol: e.SecurityProtocol,
		})
	}
	for _, f := range m.features {
		req.Features = append(req.Features, protocol.BrokerRegistrationRequestFeature{
			Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max,
		})
	}
	m.send("registration response", req, registrationVersion, func(resp protocol.Response, err error) {
		r, _ := resp.(*protocol.BrokerRegistrationResponse)
		switch {
		case err != nil || r == nil:
			m.logRegistrationFailure(err)
			m.retry()
		case r.ErrorCode != kerr.None:
			m.logRegistrationFailure(kerr.FromCode(r.ErrorCode))
			m.retry()
		default:
			if !m.everRegistered || m.state == Starting {
				m.firstEpoch.Store(r.BrokerEpoch)
			}
			m.consecutiveFailures, m.lastFailure, m.registered, m.everRegistered = 0, "", true, true
			m.epoch.Store(r.BrokerEpoch)
			if m.onRegistered != nil {
				m.onRegistered(r.BrokerEpoch)
			}
			m.env.Logger().Info("Registered with the controller", "broker", m.id, "epoch", r.BrokerEpoch)
			m.schedule(0)
		}
	})
}

func (m *Manager) sendHeartbeat() {
	req := protocol.NewBrokerHeartbeatRequest()
	req.BrokerId, req.BrokerEpoch, req.CurrentMetadataOffset = m.id, m.epoch.Load(), m.metadataOffset()
	req.WantFence, req.WantShutDown = !m.readyToUnfence, m.state == PendingControlledShutdown
	if m.state >= Recovery && m.cordoningSupported() {
		req.CordonedLogDirs = append([]uuid.UUID{}, m.cordonedDirs...)
	}
	req.OfflineLogDirs = slices.SortedFunc(maps.Keys(m.failedDirsAcked), uuid.UUID.Compare)
	reportedDirs := req.OfflineLogDirs
	m.send("heartbeat response", req, heartbeatVersion, func(resp protocol.Response, err error) {
		r, _ := resp.(*protocol.BrokerHeartbeatResponse)
		switch {
		case m.state == ShuttingDown:
		case err != nil || r == nil:
			m.logHeartbeatFailure(err)
			m.retry()
		case r.ErrorCode != kerr.None:
			m.logHeartbeatFailure(kerr.FromCode(r.ErrorCode))
			if m.lostRegistration(r.ErrorCode) {
				m.registered = false
			}
			m.retry()
		default:
			m.logHeartbeatSuccess(r)
			m.consecutiveFailures, m.lastFailure = 0, ""
			m.lastHeartbeat.Store(int64(m.env.Monotonic()))
			m.fenced.Store(r.IsFenced)
			for _, dir := range reportedDirs {
				m.failedDirsAcked[dir] = true
			}
			m.noteController(r)
			m.onHeartbeat(r)
		}
	})
}

// noteController takes from a heartbeat's response what the active controller makes of this broker's file.
func (m *Manager) noteController(r *protocol.BrokerHeartbeatResponse) {
	// Kafka's controllers register a broker without its file. A second registration
	// of the same process keeps the broker's epoch and its partitions.
	if r.WantsFile() && m.state == Running {
		m.registered = false
	}
	didLack := m.controllerLacksAuthorizer.Swap(r.LacksAuthorizer())
	if r.LacksAuthorizer() && !didLack {
		m.env.Logger().Warn("The active controller has no authorizer, so no ACL can be created, and this broker checks what it forwards; " +
			"set authorizer.class.name and super.users on the controllers too")
	}
}

// ControllerLacksAuthorizer reports whether this broker has an authorizer, and the active controller has none.
func (m *Manager) ControllerLacksAuthorizer() bool { return m.controllerLacksAuthorizer.Load() }

// lostRegistration reports whether a heartbeat error means that the broker must register again.
func (m *Manager) lostRegistration(code int16) bool {
	switch code {
	case kerr.BrokerIdNotRegistered.Code:
		return true
	case kerr.StaleBrokerEpoch.Code:
		// If the image has the registration of another incarnation, the delayed request of an
		// earlier process may have replaced this one, so the broker registers again. If the image
		// has no registration at all, an operator has removed the broker on purpose, and the broker
		// stays unregistered. A broker that is still catching up has no image, and its epoch may come from
		// a controller that had founded a second quorum.
		registered := m.registeredIncarnation()
		return m.state == Starting || registered != uuid.Zero && registered != m.incarnation
	}
	return false
}

// onHeartbeat advances the state after a successful heartbeat, and schedules the next one.
func (m *Manager) onHeartbeat(r *protocol.BrokerHeartbeatResponse) {
	switch m.state {
	case Starting:
		if !r.IsCaughtUp {
			m.schedule(catchUpDelay)
			return
		}
		if !m.hasLoadedRegistration() {
			m.registered = false
			m.schedule(m.heartbeatInterval)
			return
		}
		m.env.Logger().Debug("Caught up with the metadata log", "broker", m.id)
		m.setState(Recovery)
		if m.onCaughtUp != nil {
			m.onCaughtUp()
		}
		if m.readyToUnfence {
			m.schedule(0)
		} else {
			m.schedule(m.heartbeatInterval)
		}
	case Recovery:
		switch {
		case r.IsFenced:
			m.logStillRecovering()
		case !m.unfencedInImage():
			// The controller has unfenced the broker, but the record has not arrived here yet.
			m.schedule(catchUpDelay)
			return
		default:
			// Testcontainers waits for this phrase.
			m.env.Logger().Info("Transitioning from RECOVERY to RUNNING", "broker", m.id, "reason", "unfenced by the controller")
			m.setState(Running)
			m.notifyRunning(nil)
		}
		m.schedule(m.heartbeatInterval)
	case PendingControlledShutdown:
		switch {
		case r.ShouldShutDown:
			m.env.Logger().Info("Finished controlled shutdown", "broker", m.id)
			m.stop(nil)
		case !m.gotShutdownResponse:
			m.gotShutdownResponse = true
			m.schedule(firstShutdownDelay)
		default:
			m.env.Logger().Debug("Waiting for the controller to move leaderships", "broker", m.id)
			m.schedule(m.heartbeatInterval)
		}
	default:
		m.schedule(m.heartbeatInterval)
	}
}
