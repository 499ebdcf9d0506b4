package sharepartition

import (
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/limits/budget"
	"github.com/ottla-io/ottla/internal/rpc"
)

const (
	// sessionBytes includes the lane that a session may keep open.
	sessionBytes      = 4 << 10
	sessionEntryBytes = 256
	// maxUnknownPartitions bounds the partitions of a session that do not exist. A session needs some,
	// because the client's metadata can be ahead of the broker's.
	maxUnknownPartitions = 1000
)

// admit charges a session for the partitions that a request adds. A map does not shrink, so a session
// pays for its peak until it ends. Errors: SHARE_SESSION_LIMIT_REACHED.
func (x *exchange) admit(s *session) error {
	l, entries, unknown := x.lane, len(s.keys), 0
	for key := range x.named {
		if _, has := s.keys[key]; has {
			continue
		}
		if entries++; !l.host.HasPartition(key.Topic, key.Partition) {
			unknown++
		}
	}
	if unknown > 0 && unknown+s.unknownPartitions() > maxUnknownPartitions {
		return l.refuseSession(x.ctx, "it names more than 1000 partitions that do not exist")
	}
	growth := sessionBytes + int64(len(l.group)) + int64(entries)*sessionEntryBytes - s.charged
	if growth <= 0 {
		return nil
	}
	standing := budget.New
	if s.charged > 0 {
		standing = budget.Established
	} else if len(l.sessions) > 1 {
		standing = budget.Joining
	}
	if !l.Budget.Fits(standing, growth) {
		l.Budget.Refuse(x.ctx)
		return kerr.ShareSessionLimitReached
	}
	l.Budget.Add(growth)
	s.charged += growth
	return nil
}

func (s *session) unknownPartitions() (n int) {
	for key := range s.keys {
		if !s.lane.host.HasPartition(key.Topic, key.Partition) {
			n++
		}
	}
	return n
}

// refuseSession counts and logs a refusal that the budget's limit has not caused.
func (l *lane) refuseSession(ctx *rpc.Context, reason string) error {
	if client := ctx.Client(); l.Budget != nil && l.Budget.Refused.Count(client) {
		l.env.Logger().Warn("Refused a share session", "reason", reason, "principal", client.Principal, "clientId", client.ID, "address", client.Address)
	}
	return kerr.ShareSessionLimitReached
}
