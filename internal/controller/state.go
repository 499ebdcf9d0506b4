package controller

import (
	"cmp"

	"github.com/ottla-io/ottla/internal/controller/acls"
	"github.com/ottla-io/ottla/internal/controller/cluster"
	"github.com/ottla-io/ottla/internal/controller/configs"
	"github.com/ottla-io/ottla/internal/controller/credentials"
	"github.com/ottla-io/ottla/internal/controller/features"
	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/controller/producerids"
	"github.com/ottla-io/ottla/internal/controller/quotas"
	"github.com/ottla-io/ottla/internal/controller/replication"
	"github.com/ottla-io/ottla/internal/timeline"
	"github.com/ottla-io/ottla/internal/uuid"
)

// state is the cluster's metadata. Its managers keep their data in timeline collections, which can
// be read as of an earlier offset and which change only when a record is replayed.
type state struct {
	registry    *timeline.Registry
	features    *features.Manager
	cluster     *cluster.Manager
	configs     *configs.Manager
	replication *replication.Manager
	producerIDs *producerids.Manager
	acls        *acls.Manager
	quotas      *quotas.Manager
	scram       *credentials.Scram
	tokens      *credentials.Tokens
	// transactionStart is the offset of the open transaction's BeginTransactionRecord, or -1
	// (KIP-868).
	transactionStart *timeline.Value[int64]
}

func (c *Controller) newState() *state {
	r := timeline.NewRegistry()
	s := &state{registry: r, transactionStart: timeline.NewValue(r, int64(-1))}
	s.features = features.New(c.logger, r, c.cfg.NodeID, c.cfg.UnstableFeatures)
	s.cluster = cluster.New(c.logger, r, c.cfg.ClusterID, s.features)
	s.configs = configs.New(c.logger, r, c.cfg.Node, c.cfg.NodeID, s.features, c.checkResourceExists)
	s.replication = replication.New(c.logger, r, replication.Config{
		DefaultPartitions:        c.cfg.DefaultPartitions,
		DefaultReplicationFactor: c.cfg.DefaultReplicationFactor,
		SliceChanges:             cmp.Or(c.cfg.SliceChanges, operation.DefaultSliceChanges),
		Limit:                    c.cfg.Limit,
		CompareLogs:              c.cfg.CompareLogs,
		ReportTimeout:            c.cfg.ReportTimeout,
		Monotonic:                c.env.Monotonic,
		NewTopicID:               c.newID,
		IntN:                     c.env.Rand().IntN,
	}, s.features, s.cluster, s.configs)
	s.configs.TopicID = s.replication.TopicID
	s.producerIDs = producerids.New(c.logger, r)
	s.acls = acls.New(c.logger, r, c.newID)
	s.acls.Limit = c.cfg.Limit
	s.quotas = quotas.New(c.logger, r)
	s.quotas.Limit = c.cfg.Limit
	s.scram = credentials.NewScram(c.logger, r, c.cfg.NodeLogin)
	s.tokens = credentials.NewTokens(c.logger, r, c.cfg.Tokens, c.env.Now, c.newID)
	s.tokens.Decide = s.configs.Decide
	return s
}

func (c *Controller) newID() uuid.UUID { return uuid.Draw(c.env.Rand().Read) }
