package controller

import (
	"fmt"

	"github.com/ottla-io/ottla/internal/controller/cluster"
	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/controller/replication"
	"github.com/ottla-io/ottla/internal/metadata"
)

// activate makes this controller the active one. The activation records are written before any
// request runs.
func (c *Controller) activate(epoch int32) {
	c.activeEpoch = epoch
	c.activations++
	c.nextOffset = c.quorum.LogEndOffset()
	c.lastAppended = c.lastStable
	c.logger.Info("Became active controller", "epoch", epoch, "offset", c.nextOffset)
	heartbeats := cluster.NewHeartbeatTracker(c.cfg.SessionTimeout, c.env.Monotonic)
	c.state.cluster.Activate(heartbeats)
	c.earlyFencing.Activate(c.state.cluster, heartbeats)
	c.heartbeats.Store(heartbeats)
	c.runWrite(&writeEvent{
		name: fmt.Sprintf("completeActivation[%d]", epoch),
		compute: func() (operation.Result[struct{}], error) {
			return operation.Atomic(struct{}{}, c.activationRecords()...), nil
		},
		afterAppend: func(int64) {
			c.periodic.activate()
			c.repairLeaders()
			c.earlyFencing.SuspectPreviousController(c.previousController)
		},
		done: func(err error) {
			if err != nil {
				c.logger.Debug("Activation was interrupted", "epoch", epoch, "error", err)
			}
		},
	})
}

// resign makes this controller a standby (Kafka's renounce). The state reverts to the last
// committed offset, and the deferred events fail with NOT_CONTROLLER.
func (c *Controller) resign(reason string) {
	c.logger.Info("Resigned as active controller",
		"epoch", c.activeEpoch, "reason", reason, "committedOffset", c.lastCommitted)
	c.quorum.Resign(c.activeEpoch)
	c.activeEpoch = -1
	c.nextOffset, c.lastAppended = -1, -1
	c.heartbeats.Store(nil)
	c.periodic.deactivate()
	c.earlyFencing.Deactivate()
	c.forgetReports()
	c.state.cluster.Deactivate()
	c.state.registry.RevertTo(c.lastCommitted)
	c.failDeferred(c.notController())
}

// repairLeaders elects leaders for offline partitions that have an active, eligible replica. Such
// partitions remain if an operation that spans several batches, such as unfencing a broker, was
// interrupted halfway. No later heartbeat would elect their leaders, because the broker is already
// unfenced.
func (c *Controller) repairLeaders() {
	if c.activeEpoch < 0 || !c.state.replication.HasLeaderlessPartitions() {
		return
	}
	compute := operation.Sliced(func() (struct{}, operation.Steps, error) {
		var changes replication.Summary
		return struct{}{}, operation.Steps{
			c.state.replication.ElectForLeaderless(replication.NoBroker, &changes),
			operation.Do(func() {
				if len(changes.Partitions) > 0 {
					c.logger.Info("Elected missing leaders",
						changes.Attrs("reason", "an earlier operation was interrupted")...)
				}
			}),
		}, nil
	})
	// The event fails only if this controller resigns, and the next active controller repeats it.
	appendWrite(c, "repairLeaders", noTimeout, compute, nil, func(struct{}, error) {})
}

// activationRecords returns the first records of an activation (Kafka's
// ActivationRecordsGenerator). They abort a transaction that the previous controller left open, and
// initialize a new cluster.
func (c *Controller) activationRecords() []metadata.Versioned {
	// A version of 0 means that the cluster is new. It is read as of lastStable, the last committed
	// offset outside any transaction, because an open transaction may hold incomplete bootstrap
	// records.
	version := c.state.features.MetadataVersionAt(c.lastStable)
	var records []metadata.Versioned
	if start := c.state.transactionStart.Get(); start >= 0 {
		if version != 0 && !version.Transactions() {
			panic(fmt.Sprintf("controller: a transaction is open at offset %d, but metadata.version %s has none",
				start, version))
		}
		c.logger.Info("Aborted the previous controller's metadata transaction", "offset", start)
		records = append(records, abortRecord())
	}
	if version == 0 {
		records = append(records, c.initialRecords()...)
	}
	return records
}

// initialRecords returns the bootstrap records of a new cluster. It wraps them in a metadata
// transaction if their metadata.version supports transactions.
func (c *Controller) initialRecords() []metadata.Versioned {
	version, elrLevel := metadata.Version(0), int16(0)
	for _, b := range c.bootstrapRecords {
		if r, ok := b.Record.(*metadata.FeatureLevelRecord); ok {
			switch r.Name {
			case metadata.FeatureMetadata:
				version = metadata.Version(r.FeatureLevel)
			case metadata.FeatureELR:
				elrLevel = r.FeatureLevel
			}
		}
	}
	if version == 0 {
		panic("controller: the bootstrap records have no metadata.version")
	}
	c.logger.Info("Initialized cluster metadata", "clusterId", c.cfg.ClusterID, "metadataVersion", version.String())
	var records []metadata.Versioned
	if version.Transactions() {
		begin := metadata.NewBeginTransactionRecord()
		name := "Bootstrap records"
		begin.Name = &name
		records = append(records, metadata.Versioned{Record: begin})
	}
	records = append(records, c.bootstrapRecords...)
	if elrLevel > 0 {
		records = append(records, c.state.configs.ClusterMinISRRecord())
	}
	if version.Transactions() {
		records = append(records, metadata.Versioned{Record: metadata.NewEndTransactionRecord()})
	}
	return records
}

func abortRecord() metadata.Versioned {
	abort := metadata.NewAbortTransactionRecord()
	reason := "Controller failover"
	abort.Reason = &reason
	return metadata.Versioned{Record: abort}
}
