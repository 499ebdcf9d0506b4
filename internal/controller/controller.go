package controller

import (
	"fmt"
	"log/slog"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/clock"
	"github.com/ottla-io/ottla/internal/controller/cluster"
	"github.com/ottla-io/ottla/internal/controller/demotion"
	"github.com/ottla-io/ottla/internal/controller/earlyfencing"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/raft"
	"github.com/ottla-io/ottla/internal/rpc"
)

// Quorum is the part of raft that a controller uses. Its methods are safe for concurrent use.
type Quorum interface {
	// PrepareAppend assigns offsets to one batch and returns the last offset. The batch is not
	// replicated before SchedulePreparedAppend. Errors: raft.ErrNotLeader, raft.ErrEpochFenced,
	// raft.ErrBatchTooLarge.
	PrepareAppend(epoch int32, records []metadata.Versioned) (last int64, err error)
	SchedulePreparedAppend()
	Resign(epoch int32)
	LeaderAndEpoch() raft.LeaderAndEpoch
	LogEndOffset() int64
	KRaftVersion() int16
	// UpgradeKRaftVersion appends the new level before it returns, so later appends commit after
	// it. Errors: raft.ErrNotLeader, raft.ErrEpochFenced, *raft.UpgradeError.
	UpgradeKRaftVersion(epoch int32, level int16, validateOnly bool) error
	Voters() *raft.VoterSet
}

// Controller is an active or standby controller (Kafka's QuorumController). Its exported methods
// may be called from any goroutine. Only code on its queue may use its fields, except the atomic
// ones.
type Controller struct {
	env    env.Env
	cfg    Config
	logger *slog.Logger
	quorum Quorum
	queue  env.Queue

	clocks clock.Poll

	refusedDeletions *rpc.RejectionLog

	state *state
	// activeEpoch is the raft epoch in which this controller is active, or -1 on a standby.
	activeEpoch int32
	// activations counts how often this controller has become active. An operation that spans
	// several events compares it to detect that the controller resigned in between.
	activations int
	// previousController is the last other node that led the quorum, or -1.
	previousController int32

	// These four offsets correspond to Kafka's OffsetControlManager. lastStable <= lastCommitted.
	// The timeline registry keeps an in-memory snapshot of the state at each of these two.
	lastCommitted int64 // a resigning controller reverts to this offset
	lastStable    int64 // committed and outside any open transaction; reads use this offset
	lastAppended  int64 // -1 on a standby
	nextOffset    int64 // the offset of the next record; -1 on a standby

	// deferred holds the events that wait for lastStable to advance, in the order in which they ran
	// (Kafka's DeferredEventQueue).
	deferred     []deferredEvent
	periodic     *periodicTasks
	earlyFencing *earlyfencing.Detector
	recentStarts recentStarts
	// heartbeats is nil on a standby. A heartbeat updates it before the request enters the queue.
	heartbeats atomic.Pointer[cluster.HeartbeatTracker]

	// The tasks and the state that follow from the reports of the brokers (handle_report.go).
	onDemand       []*onDemandTask
	health         brokerHealth
	awaitsReplicas bool // the operator has been told that elections wait for missing replicas

	bootstrapRecords []metadata.Versioned
	lastRejection    registrationRejection // the last rejected broker registration that was logged
	shuttingDown     atomic.Bool           // Shutdown was called, so a standby stops replaying
	closed           bool                  // the shutdown event has run
	metrics          Metrics
}

var _ raft.PacedListener = (*Controller)(nil)

// New returns a standby controller. The caller must register it as a listener with raft.
func New(e env.Env, cfg Config, q Quorum) *Controller {
	c := &Controller{
		env: e, cfg: cfg, logger: e.Logger(), quorum: q,
		queue:       e.NewQueue("controller"),
		activeEpoch: -1, previousController: -1, lastCommitted: -1, lastStable: -1, nextOffset: -1, lastAppended: -1,
		bootstrapRecords: cfg.Bootstrap,
	}
	c.refusedDeletions = rpc.NewRejectionLog(e, "Refused to delete a protected topic",
		rpc.Mistake{Err: kerr.PolicyViolation, Remedy: "correct the client, or take the topic out of ottla.topic.protected.regex"})
	c.resetState()
	c.periodic = newPeriodicTasks(c)
	c.health.judge = demotion.NewJudge()
	c.onDemand = []*onDemandTask{c.newWaitingElectionsTask(), c.newJudgeTask()}
	c.earlyFencing = earlyfencing.New(earlyfencing.Config{
		Enabled: cfg.EarlyFencing, NodeID: cfg.NodeID, LocalBroker: cfg.LocalBroker,
		Env: e, Logger: c.logger, Queue: c.queue, Post: c.post,
		Voters: q.Voters, OnExit: c.periodic.fenceNow,
	})
	return c
}

// Shutdown runs the queued events, fails the deferred ones, and then calls done. A standby skips
// the records that it has not replayed yet.
func (c *Controller) Shutdown(done func()) {
	c.shuttingDown.Store(true)
	c.queue.Post("shutdown", func() {
		c.closed = true
		if c.activeEpoch >= 0 {
			c.resign("shutdown")
		}
	})
	c.queue.Close(done)
}

func (c *Controller) resetState() {
	c.state = c.newState()
	c.setCommitted(-1)
	c.lastStable = -1
	c.state.registry.Snapshot(-1)
}

// Active reports whether this controller is the active one. The result may already be outdated.
func (c *Controller) Active() bool { return c.heartbeats.Load() != nil }

// Session describes a broker's heartbeats as the active controller sees them.
type Session = cluster.Session

// Sessions calls done on the controller's queue with the brokers' sessions, or with nil on a
// standby.
func (c *Controller) Sessions(done func([]Session)) {
	c.queue.Post("sessions", func() { done(c.state.cluster.Sessions()) })
}

// HandleCommit implements raft.Listener. A standby replays the batches. The active controller
// replayed them when it appended them, and now sends the responses that waited for them.
func (c *Controller) HandleCommit(batches []raft.Batch) {
	c.post("handleCommit", func() {
		for i := range batches {
			c.commit(&batches[i])
		}
	})
}

// AfterProcessed implements raft.PacedListener. It calls fn once the batches delivered so far are
// replayed.
func (c *Controller) AfterProcessed(fn func()) { c.queue.Post("afterProcessed", fn) }

// commit handles one committed batch. It replays the batch on a standby, advances the committed and
// stable offsets, and completes the events that waited for them.
func (c *Controller) commit(b *raft.Batch) {
	if len(b.Records) == 0 {
		return // a control batch
	}
	if c.activeEpoch < 0 {
		if c.shuttingDown.Load() {
			return
		}
		c.replayBatch(b.BaseOffset, b.Records)
		c.state.registry.Snapshot(b.LastOffset)
	}
	c.setCommitted(b.LastOffset)
	// The active controller may have begun or ended a transaction in records that are still
	// uncommitted, so the transaction state is read as of the committed offset.
	stable := c.lastCommitted
	if start := c.state.transactionStart.GetAt(c.lastCommitted); start >= 0 {
		stable = min(stable, start-1)
	}
	if stable > c.lastStable {
		c.lastStable = stable
		// No read or revert goes below the stable offset, so older in-memory snapshots can go.
		c.state.registry.DeleteUpTo(stable)
	}
	if c.activeEpoch >= 0 {
		c.completeUpTo(c.lastStable)
	}
}

func (c *Controller) setCommitted(offset int64) {
	c.lastCommitted = offset
	c.metrics.Committed.Store(offset)
}

// HandleLoadSnapshot implements raft.Listener. It replaces the state with that of a snapshot.
func (c *Controller) HandleLoadSnapshot(r *raft.SnapshotReader) {
	c.post("handleLoadSnapshot", func() {
		id := r.ID()
		if c.activeEpoch >= 0 {
			panic(fmt.Sprintf("controller: received snapshot %s while active in epoch %d", id, c.activeEpoch))
		}
		c.loadSnapshot(id.EndOffset, func() ([]metadata.Versioned, bool, error) {
			b, ok, err := r.Next()
			return b.Records, ok, err
		})
		_ = r.Close() // a shutdown may have interrupted the reading
		c.logger.Debug("Loaded metadata snapshot", "offset", id.EndOffset, "epoch", id.Epoch)
	})
}

// loadSnapshot replaces the state with the records that nextBatch returns, which cover the offsets
// below endOffset.
func (c *Controller) loadSnapshot(endOffset int64, nextBatch func() ([]metadata.Versioned, bool, error)) {
	c.state = c.newState()
	lastOffset := endOffset - 1
	for {
		records, ok, err := nextBatch()
		if err != nil {
			panic(fmt.Sprintf("controller: read snapshot %d: %v", endOffset, err))
		}
		if !ok {
			break
		}
		if c.shuttingDown.Load() {
			c.resetState()
			return
		}
		for _, v := range records {
			if err := c.replay(v.Record, lastOffset, fromSnapshot); err != nil {
				panic(fmt.Sprintf("controller: apply %T of snapshot %d: %v", v.Record, endOffset, err))
			}
		}
	}
	c.setCommitted(lastOffset)
	c.lastStable = lastOffset
	c.nextOffset, c.lastAppended = -1, -1
	c.state.registry.Snapshot(lastOffset)
}

// HandleLoadBootstrap implements raft.Listener. It receives the records that `storage format` wrote
// for a new cluster.
func (c *Controller) HandleLoadBootstrap(records []metadata.Versioned) {
	c.post("handleLoadBootstrap", func() {
		if len(records) > 0 {
			c.bootstrapRecords = records
		}
	})
}

// HandleLeaderChange implements raft.Listener. Raft announces this node's own leadership only after
// it has delivered every earlier record, so a controller becomes active with complete state.
func (c *Controller) HandleLeaderChange(l raft.LeaderAndEpoch) {
	c.post("handleLeaderChange", func() {
		if l.LeaderID >= 0 {
			c.metrics.NewActiveControllers.Add(1)
		}
		isLeader := l.LeaderID == c.cfg.NodeID
		if !isLeader && l.LeaderID >= 0 {
			c.previousController = l.LeaderID
		}
		switch active := c.activeEpoch >= 0; {
		case active && isLeader:
			c.activeEpoch = l.Epoch // this node may have been re-elected
		case active:
			c.resign(fmt.Sprintf("the quorum has moved on to epoch %d", l.Epoch))
		case isLeader && !c.shuttingDown.Load():
			c.activate(l.Epoch)
		default:
			c.logger.Debug("Standing by", "leader", l.LeaderID, "epoch", l.Epoch)
		}
	})
}

// checkInvariants runs the cheap checks after each event. Only tests run the expensive ones, such
// as the managers' CheckIndexes.
func (c *Controller) checkInvariants(event string) {
	switch {
	case c.lastStable > c.lastCommitted:
		panic("controller: lastStable is above lastCommitted after " + event)
	case c.activeEpoch >= 0 && c.lastAppended >= c.nextOffset:
		panic("controller: nextOffset is not above lastAppended after " + event)
	case c.activeEpoch < 0 && len(c.deferred) > 0:
		panic("controller: a standby has deferred events after " + event)
	case !c.state.registry.Has(c.lastStable) || !c.state.registry.Has(c.lastCommitted):
		panic("controller: there is no snapshot of the stable or the committed offset after " + event)
	}
}
