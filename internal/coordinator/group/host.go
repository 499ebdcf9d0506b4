package group

import (
	"slices"

	"github.com/ottla-io/ottla/internal/coordinator"
	"github.com/ottla-io/ottla/internal/coordinator/group/membership"
	"github.com/ottla-io/ottla/internal/coordinator/group/sharegroup"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/limits/budget"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/rpc"
)

// Host is the group coordinator's view of its broker. Any goroutine may call it.
type Host interface {
	sharegroup.Host
	sharegroup.LetterWriter
	// FeatureLevel is the finalized level of a feature.
	FeatureLevel(name string) int16
	// IsUserTopic reports whether a name is legal and not that of an internal topic.
	IsUserTopic(name string) bool
	// MayDescribe reports whether a request's principal has the DESCRIBE permission on a topic.
	MayDescribe(ctx *rpc.Context, topic string) bool
	// CreateTopics creates topics as the request's principal. It does not retain ctx.
	CreateTopics(ctx *rpc.Context, topics []protocol.CreateTopicsRequestCreatableTopic, done func(error))
	// LogStartOffset asks a partition's leader for its log start offset.
	LogStartOffset(topic string, partition int32, done func(int64, error))
	// VerifyOffsetCommit checks with the transaction coordinator that a partition of
	// __consumer_offsets is part of the request's transaction (KIP-890).
	VerifyOffsetCommit(
		partition int32, req *protocol.TxnOffsetCommitRequest, version int16, from budget.Requester,
		done func(coordinator.TxnWriter, error),
	)
}

func (s *Service) clientOf(ctx *rpc.Context) membership.Client {
	mayDescribe := func(topic string) bool { return s.host.MayDescribe(ctx, topic) }
	return membership.Client{ID: ctx.ClientID, Host: ctx.ClientHost(), MayDescribe: mayDescribe}
}

// enablingFeatures names, for each group type, the feature whose level must be at least 1.
var enablingFeatures = [...]string{consumerType: "group.version", shareType: "share.version", streamsType: "streams.version"}

// checkEnabled returns UNSUPPORTED_VERSION if a type of group is disabled, either by its feature
// level or by group.coordinator.rebalance.protocols. That setting does not apply to share groups.
func (s *Service) checkEnabled(kind groupType) error {
	if s.host.FeatureLevel(enablingFeatures[kind]) < 1 || kind != shareType && !slices.Contains(s.cfg.Protocols, kind.String()) {
		return kerr.UnsupportedVersion
	}
	return nil
}
