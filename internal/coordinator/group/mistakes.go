package group

import (
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/rpc"
)

// newJoinRejections returns the log of members that cannot join a group until someone changes a setting.
func newJoinRejections(e env.Env) *rpc.RejectionLog {
	return rpc.NewRejectionLog(e, "Rejected a member of a group",
		rpc.Mistake{Err: kerr.InvalidSessionTimeout, Remedy: "set session.timeout.ms between the brokers' group.min.session.timeout.ms and group.max.session.timeout.ms"},
		rpc.Mistake{Err: kerr.InconsistentGroupProtocol, Remedy: "give all members a common partition.assignment.strategy, and other kinds of clients their own group.id"},
		rpc.Mistake{Err: kerr.GroupMaxSizeReached, Remedy: "run fewer members, or raise the brokers' limit on the group's size"},
		rpc.Mistake{Err: kerr.GroupIdNotFound, Remedy: "use the group's protocol, or another group.id"},
		rpc.Mistake{Err: kerr.UnsupportedVersion, Remedy: "enable the group protocol on the cluster, or use the classic one"},
		rpc.Mistake{Err: kerr.UnsupportedAssignor, Remedy: "name an assignor of the brokers in group.remote.assignor"},
		rpc.Mistake{Err: kerr.InvalidRegularExpression, Remedy: "change the pattern as the error describes"},
		rpc.Mistake{Err: kerr.UnreleasedInstanceId, Remedy: "a restarted member can join once its previous session has expired; if two members are running, give each its own group.instance.id"},
		rpc.Mistake{Err: kerr.StreamsInvalidTopology, Remedy: "fix the application's topology"},
	)
}

// noteHeartbeatError logs why a heartbeat could not join a group. Later heartbeats are left out,
// because their members recover by joining again.
func (s *Service) noteHeartbeatError(ctx *rpc.Context, groupID string, memberEpoch int32, err error) {
	if memberEpoch == membership.JoinEpoch {
		s.joinRejections.Note(ctx, err, "group", groupID)
	}
}
