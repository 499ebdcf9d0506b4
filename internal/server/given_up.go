package server

import (
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/protocol"
)

// A request can wait in its socket for long: behind an earlier one, or while this process is paused. For example, a
// script sets retention.ms=1000, times out and exits, and a second script sets the retention back. The first request
// must not start after that. So an administrative change does not start once its client has closed the connection.
//
// Produce, commits and LeaveGroup always start, because clients send them and close without waiting.

// isAdministrative reports whether an API changes the cluster on an administrator's request.
func isAdministrative(key int16) bool {
	switch key {
	case protocol.KeyCreateTopics, protocol.KeyDeleteTopics, protocol.KeyCreatePartitions, protocol.KeyDeleteRecords,
		protocol.KeyAlterConfigs, protocol.KeyIncrementalAlterConfigs, protocol.KeyAlterClientQuotas,
		protocol.KeyCreateAcls, protocol.KeyDeleteAcls, protocol.KeyAlterUserScramCredentials,
		protocol.KeyCreateDelegationToken, protocol.KeyRenewDelegationToken, protocol.KeyExpireDelegationToken,
		protocol.KeyElectLeaders, protocol.KeyAlterPartitionReassignments, protocol.KeyAlterReplicaLogDirs,
		protocol.KeyDeleteGroups, protocol.KeyOffsetDelete, protocol.KeyAlterShareGroupOffsets, protocol.KeyDeleteShareGroupOffsets,
		protocol.KeyUpdateFeatures, protocol.KeyUnregisterBroker, protocol.KeyUnregisterController,
		protocol.KeyAddRaftVoter, protocol.KeyRemoveRaftVoter, protocol.KeyEnvelope, protocol.KeyMirror:
		return true
	}
	return false
}

// isGivenUp reports whether a request must not start. The connection reads on, since a commit may follow.
func (conn *connection) isGivenUp(c *call) bool {
	if !isAdministrative(c.api.key) || !conn.HasPeerGone() {
		return false
	}
	conn.server.env.Logger().Debug("Dropped a request whose client has gone", "api", c.api.name, "peer", conn.remote)
	return true
}

// HasPeerGone implements rpc.PeerWatcher.
func (conn *connection) HasPeerGone() bool {
	conn.mu.Lock()
	isClosed := conn.closed
	conn.mu.Unlock()
	socket, canTell := conn.socket.(env.HangupDetector)
	return isClosed || (canTell && socket.HasPeerClosed())
}
