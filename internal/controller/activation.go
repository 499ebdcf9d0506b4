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
	c.log.Info("Became active controller", "epoch", epoch, "offset", c.nextOffset)
	tracker := cluster.NewTracker(c.cfg.SessionTimeout, c.env.Monotonic)
	c.state.cluster.Activate(tracker)
	c.earlyFencing.Activate(c.state.cluster, tracker)
	c.tracker.Store(tracker)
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
				c.log.Debug("Activation was interrupted", "epoch", epoch, "error", err)
			}
		},
	})
}

// resign makes this controller a standby (Kafka's renounce). The state reverts to the last
// committed offset, and the deferred events fail with NOT_CONTROLLER.
func (c *Controller) resign(reason string) {
	c.log.Info("Resigned as active controller",
		"epoch", c.activeEpoch, "reason", reason, "committedOffset", c.lastCommitted)
	c.quorum.Resign(c.activeEpoch)
	c.activeEpoch = -1
	c.nextOffset, c.lastAppended = -1, -1
	c.tracker.Store(nil)
	c.periodic.deactivate()
	c.earlyFencing.Deactivate()
	c.state.cluster.Deactivate()
	c.state.registry.RevertTo(c.lastCommitted)
	c.failDeferred(c.notController())
}

// repairLeaders elects leaders for offline partitions that have an active, eligible replica. An
// interrupted sliced operation can leave such partitions, and no heartbeat would repair them,
// because their broker is already unfenced.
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
					c.log.Info("Elected missing leaders",
						changes.Attrs("reason", "an earlier operation was interrupted")...)
				}
			}),
		}, nil
	})
	// The event fails only if this controller resigns, and the next active controller repeats it.
	appendWrite(c, "repairLeaders", 0, compute, nil, func(struct{}, error) {})
}

// activationRecords returns the first records of an activation (Kafka's
// ActivationRecordsGenerator). They abort a transaction that the previous controller left open, and
// initialize a new cluster.
func (c *Controller) activationRecords() []metadata.Versioned {
	// The version is read at the stable offset, because an open transaction may hold incomplete
	// bootstrap records.
	version := c.state.features.MetadataVersionAt(c.lastStable)
	var records []metadata.Versioned
	if start := c.state.transactionStart.Get(); start >= 0 {
		if version != 0 && !version.Transactions() {
			panic(fmt.Sprintf("controller: a transaction is open at offset %d, but metadata.version %s has none",
				start, version))
		}
		c.log.Info("Aborted the previous controller's metadata transaction", "offset", start)
		records = append(records, abortRecord())
	}
	if version == 0 {
		records = append(records, c.initialRecords()...)
	}
	return records
}

// initialRecords returns the bootstrap records, in a transaction if their metadata.version has
// transactions.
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
	c.log.Info("Initialized cluster metadata", "clusterId", c.cfg.ClusterID, "metadataVersion", version.String())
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
