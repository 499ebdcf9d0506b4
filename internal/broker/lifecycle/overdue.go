package lifecycle

import "time"

// HeartbeatOverdue returns how long ago a running broker should have had the response to its next
// heartbeat. It is 0 while the heartbeats succeed, and during the start and the shutdown.
func (l *Manager) HeartbeatOverdue() time.Duration {
	if l.State() != Running {
		return 0
	}
	return max(l.HeartbeatSilence()-l.heartbeatInterval, 0)
}
