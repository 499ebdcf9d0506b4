package controller

import (
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/controller/credentials"
	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Config holds the settings of a controller.
type Config struct {
	NodeID    int32
	ClusterID string
	// Node is the node's static configuration, from which topics inherit settings.
	Node *config.Node
	// Bootstrap holds the first records of a new cluster. A bootstrap snapshot in the metadata
	// log's directory takes precedence.
	Bootstrap []metadata.Versioned

	// LocalBroker is the incarnation id of the broker in this process, or zero.
	LocalBroker uuid.UUID

	DefaultPartitions        int32         // num.partitions
	DefaultReplicationFactor int16         // default.replication.factor
	DeleteTopicsEnabled      bool          // delete.topic.enable
	UnstableFeatures         bool          // unstable.feature.versions.enable
	SessionTimeout           time.Duration // broker.session.timeout.ms
	EarlyFencing             bool          // ottla.broker.early.fencing.enable
	MaxIdleInterval          time.Duration // metadata.max.idle.interval.ms; 0 disables NoOpRecords
	BalanceInterval          time.Duration // leader.imbalance.check.interval.seconds; 0 disables balancing
	BalanceDelay             time.Duration // ottla.leader.rebalance.delay.ms
	UncleanInterval          time.Duration // unclean.leader.election.interval.ms

	Limit operation.Limit // controller.max.records.per.batch

	CompareLogs   bool           // ottla.unclean.recovery.enable
	ReportTimeout time.Duration  // ottla.unclean.recovery.timeout.ms
	Demotion      bool           // ottla.demotion.enable
	Conditions    *condition.Set // may be nil

	HasAuthorizer bool // whether authorizer.class.name is set
	Tokens        credentials.TokenConfig
	NodeLogin     credentials.NodeLogin // may be nil

	// SliceChanges is how many partition changes go into one slice (one event and one batch) of a
	// large operation. 0 means operation.DefaultSliceChanges. Tests and the simulator set a tiny
	// value, so that faults strike in the middle of such operations.
	SliceChanges int
}

// FromNode reads a controller's settings from the node's configuration.
func FromNode(node *config.Node, clusterID string) Config {
	c := Config{
		NodeID: node.NodeID, ClusterID: clusterID, Node: node,
		Bootstrap:                DefaultBootstrap(metadata.LatestVersion),
		DefaultPartitions:        int32(node.Int("num.partitions")),
		DefaultReplicationFactor: int16(node.Int("default.replication.factor")),
		DeleteTopicsEnabled:      node.Bool("delete.topic.enable"),
		UnstableFeatures:         node.Bool("unstable.feature.versions.enable"),
		SessionTimeout:           node.Duration("broker.session.timeout.ms"),
		MaxIdleInterval:          node.Duration("metadata.max.idle.interval.ms"),
		BalanceDelay:             node.Duration("ottla.leader.rebalance.delay.ms"),
		UncleanInterval:          node.Duration("unclean.leader.election.interval.ms"),
		Limit:                    operation.Limit(node.Int("controller.max.records.per.batch")),
		CompareLogs:              node.Bool("ottla.unclean.recovery.enable"),
		ReportTimeout:            node.Duration("ottla.unclean.recovery.timeout.ms"),
		Demotion:                 node.Bool("ottla.demotion.enable"),
		EarlyFencing:             node.Bool("ottla.broker.early.fencing.enable"),
		HasAuthorizer:            node.String("authorizer.class.name") != "",
		Tokens:                   tokenConfig(node),
	}
	if node.Bool("auto.leader.rebalance.enable") {
		c.BalanceInterval = node.Duration("leader.imbalance.check.interval.seconds")
	}
	return c
}

func tokenConfig(node *config.Node) credentials.TokenConfig {
	return credentials.TokenConfig{
		Secret:        node.String("delegation.token.secret.key"),
		MaxLifetimeMs: node.Long("delegation.token.max.lifetime.ms"),
		RenewPeriodMs: node.Long("delegation.token.expiry.time.ms"),
		CheckInterval: node.Duration("delegation.token.expiry.check.interval.ms"),
	}
}

// DefaultBootstrap returns the first records of a new cluster: the default feature levels for a
// metadata.version.
func DefaultBootstrap(v metadata.Version) []metadata.Versioned {
	var records []metadata.Versioned
	for i := range metadata.Features {
		f := &metadata.Features[i]
		if f.Name == metadata.FeatureKRaft || f.Default(v) == 0 {
			continue
		}
		r := metadata.NewFeatureLevelRecord()
		r.Name, r.FeatureLevel = f.Name, f.Default(v)
		records = append(records, metadata.Versioned{Record: r})
	}
	return records
}
