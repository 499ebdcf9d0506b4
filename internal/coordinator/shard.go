package coordinator

import (
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/record"
)

type status int32

const (
	loading status = iota
	active
	failed // the log could not be read; a new election may help
	closed
)

// refusal is what an event is told while the shard does not take any.
func (s status) refusal() error {
	switch s {
	case active:
		return nil
	case loading:
		return kerr.CoordinatorLoadInProgress
	default:
		return kerr.NotCoordinator
	}
}

// waiting is an answer that rests on everything below offset being committed.
type waiting struct {
	offset   int64
	deadline time.Duration
	done     func(error)
}

// Shard is one partition of the coordinator's topic, while this node leads it. Except for status, everything
// belongs to the queue.
type Shard struct {
	env       env.Env
	cfg       Config
	partition int32
	epoch     int32
	queue     env.Queue
	logger    *slog.Logger
	status    atomic.Int32

	log    Log
	state  State
	loaded bool // state.Loaded was called
	// replayedTimeMs is the timestamp of the record that loading has reached.
	replayedTimeMs int64
	load           load
	memory         memory

	builder *record.Builder

	batchOpen bool  // builder holds records that are replayed but not appended yet
	batchBase int64 // offset of the first of them
	linger    *Timer
	discard   func(reload bool)                                // takes the shard out of its runtime
	enqueue   func(name string, fn func(), refuse func(error)) // Runtime.Do for the partition

	// committed <= written, except that markers and batches of others may move the high watermark beyond.
	written   int64 // offset after the last record that was appended or loaded, and replayed
	committed int64 // high watermark as last seen

	deferred []waiting // offsets and deadlines do not fall
	expiry   *Timer    // due no later than deferred[0]; left running when nobody waits

	durability durability

	highWatermark atomic.Int64 // the newest told
	told          atomic.Bool  // an event that will read highWatermark is queued
	removeWatch   func()

	writeErrors  *atomic.Int64 // the runtime's
	loads        *loadSummary
	nextErrorLog time.Duration
}

// Env is the node's environment.
func (sh *Shard) Env() env.Env { return sh.env }

// Now is the wall clock.
func (sh *Shard) Now() time.Time { return sh.env.Now() }

// RecordTimeMs returns when the record that State.Replay is applying was written.
func (sh *Shard) RecordTimeMs() int64 {
	if sh.loaded {
		return sh.env.Now().UnixMilli()
	}
	return sh.replayedTimeMs
}

// ExpiryTime replaces Now in deciding what is old enough to be deleted; see env.ExpiryTime.
func (sh *Shard) ExpiryTime() time.Time { return env.ExpiryTime(sh.env) }

// Logger names the partition.
func (sh *Shard) Logger() *slog.Logger { return sh.logger }

// Partition is the shard's partition of the coordinator's topic.
func (sh *Shard) Partition() int32 { return sh.partition }

// NewTimer makes a timer that runs fn on the shard's queue; it does not run yet.
func (sh *Shard) NewTimer(name string, fn func()) *Timer {
	return &Timer{queue: sh.queue, now: sh.env.Monotonic, name: name, fn: fn}
}

// Backlog is how many events wait on the shard's queue.
func (sh *Shard) Backlog() int { return sh.queue.Len() }

// WrittenEnd is the offset after the last record that the state has replayed.
func (sh *Shard) WrittenEnd() int64 { return sh.written }

// Epoch is the leader epoch of the partition: the coordinator epoch.
func (sh *Shard) Epoch() int32 { return sh.epoch }

// Active reports whether the shard is loaded and still this node's. Any goroutine.
func (sh *Shard) Active() bool { return status(sh.status.Load()) == active }

// Resume is Post for an event that owes a response: exactly one of fn and refuse runs. Any goroutine.
func (sh *Shard) Resume(name string, fn func(), refuse func(error)) {
	sh.enqueue(name, func() {
		if sh.Active() {
			fn()
		} else { // this is the queue of a later shard of the partition
			refuse(kerr.NotCoordinator)
		}
	}, refuse)
}

// Post runs fn on the shard's queue, unless the shard is unloaded first. Any goroutine.
func (sh *Shard) Post(name string, fn func()) {
	sh.queue.Post(name, func() {
		if sh.Active() {
			fn()
		}
	})
}

// WhenCommitted calls done when everything that was written until now is committed: at once if it is. The error is
// CoordinatorNotAvailable after Config.CommitTimeout, although the records may be committed later, and
// NotCoordinator when the shard is unloaded before.
func (sh *Shard) WhenCommitted(done func(error)) {
	if status(sh.status.Load()) != active {
		done(kerr.NotCoordinator)
		return
	}
	if len(sh.deferred) == 0 && !sh.batchOpen && sh.committed < sh.written {
		sh.advance(sh.log.HighWatermark())
	}
	if len(sh.deferred) == 0 && sh.committed >= sh.written {
		done(nil)
		return
	}
	sh.deferred = append(sh.deferred, waiting{sh.written, sh.env.Monotonic() + sh.cfg.CommitTimeout, done})
	if !sh.expiry.Running() {
		sh.expiry.Reset(sh.cfg.CommitTimeout)
	}
}

// watch is told of high watermarks from any goroutine. One queued event serves all that come before it runs.
func (sh *Shard) watch(highWatermark int64) {
	for {
		old := sh.highWatermark.Load()
		if highWatermark <= old {
			return
		}
		if sh.highWatermark.CompareAndSwap(old, highWatermark) {
			break
		}
	}
	if sh.told.CompareAndSwap(false, true) {
		sh.queue.Post("high watermark", func() {
			sh.told.Store(false)
			sh.advance(sh.highWatermark.Load())
		})
	}
}

// advance answers all who waited for what is now committed.
func (sh *Shard) advance(highWatermark int64) {
	if sh.batchOpen {
		highWatermark = min(highWatermark, sh.batchBase)
	}
	// A follower's high watermark may cover another leader's records at the offsets written here.
	if highWatermark > sh.committed && status(sh.status.Load()) != closed && sh.leads() {
		sh.committed = highWatermark
	}
	for len(sh.deferred) > 0 && sh.deferred[0].offset <= sh.committed {
		sh.pop()(nil)
	}
}

func (sh *Shard) pop() func(error) {
	done := sh.deferred[0].done
	sh.deferred[0] = waiting{}
	sh.deferred = sh.deferred[1:]
	if len(sh.deferred) == 0 {
		sh.deferred = nil
	}
	return done
}

// expire tells those who have waited too long.
func (sh *Shard) expire() {
	now := sh.env.Monotonic()
	for len(sh.deferred) > 0 && sh.deferred[0].deadline <= now {
		sh.noteWriteError(errCommitTimeout)
		sh.pop()(kerr.CoordinatorNotAvailable)
	}
	if len(sh.deferred) > 0 {
		sh.expiry.Reset(sh.deferred[0].deadline - now)
	}
}

// unload ends the shard: nothing follows it on the queue but refusals.
func (sh *Shard) unload() {
	if sh.removeWatch != nil {
		sh.removeWatch()
		sh.removeWatch = nil
	}
	if sh.loaded {
		sh.state.Unloaded()
	}
	for len(sh.deferred) > 0 {
		sh.pop()(kerr.NotCoordinator)
	}
	sh.endDurabilityWaits(kerr.NotCoordinator, func(waiting) bool { return true })
	sh.durability.expiry.Stop()
	sh.expiry.Stop()
	sh.stopCharging()
	sh.logger.Debug("Unloaded coordinator state", "leaderEpoch", sh.epoch)
}

// appendErrors is what a client of the coordinator is told of an error of its partition.
var appendErrors = map[int16]error{
	kerr.UnknownTopicOrPartition.Code:      kerr.CoordinatorNotAvailable,
	kerr.NotEnoughReplicas.Code:            kerr.CoordinatorNotAvailable,
	kerr.NotEnoughReplicasAfterAppend.Code: kerr.CoordinatorNotAvailable,
	kerr.RequestTimedOut.Code:              kerr.CoordinatorNotAvailable,
	kerr.NotLeaderOrFollower.Code:          kerr.NotCoordinator,
	kerr.FencedLeaderEpoch.Code:            kerr.NotCoordinator,
	kerr.InvalidProducerEpoch.Code:         kerr.InvalidProducerEpoch,
	kerr.InvalidTxnState.Code:              kerr.InvalidTxnState,
	kerr.TransactionCoordinatorFenced.Code: kerr.TransactionCoordinatorFenced,
	kerr.KafkaStorageError.Code:            kerr.NotCoordinator,
}

// AppendError turns the error of a partition into what a client of the coordinator understands.
func AppendError(err error) error {
	if e, ok := appendErrors[kerr.Code(err)]; ok {
		return e
	}
	return kerr.UnknownServerError
}
