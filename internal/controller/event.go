package controller

import (
	"errors"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/controller/operation"
	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/raft"
)

// writeEvent is an event that may append records (Kafka's ControllerWriteEvent). A large operation
// is divided into slices of one batch each, and runs the same writeEvent once for each slice.
type writeEvent struct {
	name string
	// deadline is the monotonic time by which the event must start, or 0.
	deadline time.Duration
	// activation is the value that Controller.activations had when the event first ran. It is 0
	// until then.
	activation int
	// compute returns the records to append. It must not change the metadata.
	compute func() (operation.Result[struct{}], error)
	// afterAppend, if not nil, runs once the last slice is replayed, before it is committed.
	afterAppend func(lastOffset int64)
	// done runs once: when the event fails, or when everything that it read or wrote is stable,
	// which means committed and outside any open metadata transaction.
	done func(err error)
}

// noTimeout lets a write event wait on the queue for any length of time.
const noTimeout time.Duration = 0

// appendWrite posts a write event. compute runs on the queue, and done receives its response or an
// error. afterAppend may be nil.
func appendWrite[T any](c *Controller, name string, timeout time.Duration,
	compute func() (operation.Result[T], error), afterAppend func(lastOffset int64), done func(T, error)) {
	var response T
	w := &writeEvent{name: name, afterAppend: afterAppend}
	if timeout > 0 {
		w.deadline = c.env.Monotonic() + timeout
	}
	w.compute = func() (operation.Result[struct{}], error) {
		r, err := compute()
		response = r.Response
		return operation.Result[struct{}]{Records: r.Records, Atomic: r.Atomic, More: r.More}, err
	}
	w.done = func(err error) { done(response, err) }
	c.post(name, func() { c.runWrite(w) })
}

// appendRead posts a read event. read runs on the queue and must use the state as of the given
// offset.
func appendRead[T any](c *Controller, name string, read func(offset int64) (T, error), done func(T, error)) {
	c.post(name, func() {
		done(read(c.lastStable))
	})
}

// post runs fn as an event on the queue.
func (c *Controller) post(name string, fn func()) {
	posted := c.env.Monotonic()
	c.queue.Post(name, func() { c.runEvent(name, posted, fn) })
}

// runEvent runs and times one event. readyAt is when the event became ready to run.
func (c *Controller) runEvent(name string, readyAt time.Duration, fn func()) {
	started := c.env.Monotonic()
	c.metrics.QueueTime.Observe(started - readyAt)
	fn()
	for _, task := range c.onDemand {
		task.scheduleIfNeeded(c)
	}
	c.checkInvariants(name)
	c.metrics.ProcessingTime.Observe(c.env.Monotonic() - started)
}

// runWrite computes a write event's records, appends them, and defers the response until they are
// stable.
func (c *Controller) runWrite(w *writeEvent) {
	if err := c.checkCanWrite(w); err != nil {
		w.done(err)
		return
	}
	w.activation = c.activations
	result, err := w.compute()
	if err == nil && result.Atomic && len(result.Records) > c.cfg.Limit.ForBatches().Records() {
		err = c.cfg.Limit.ForBatches().TooManyRecords()
	}
	if err != nil {
		c.failWrite(w, err)
		return
	}
	for batch := range slices.Chunk(result.Records, c.cfg.Limit.ForBatches().Records()) {
		if err := c.appendBatch(batch); err != nil {
			c.failWrite(w, err)
			return
		}
	}

	onStable := w.done
	if result.More {
		// The next slice waits until this one is committed. Otherwise the slices would pile up in
		// raft, and every other request would wait behind them.
		onStable = func(err error) {
			if err != nil {
				w.done(err)
				return
			}
			c.post(w.name, func() { c.runWrite(w) })
		}
	} else if w.afterAppend != nil {
		w.afterAppend(c.nextOffset - 1)
	}

	// An event without records may still have read uncommitted state, so it waits for all earlier
	// records.
	if c.lastAppended <= c.lastStable {
		onStable(nil)
		return
	}
	c.deferred = append(c.deferred, deferredEvent{c.lastAppended, onStable})
}

// checkCanWrite returns an error if the controller is stopping or not active, if it has resigned
// since the event's first slice, or if the event has waited past its deadline.
func (c *Controller) checkCanWrite(w *writeEvent) error {
	started := w.activation != 0
	switch {
	case c.closed:
		return operation.Rejectf(kerr.RequestTimedOut, "controller %d is stopping; retry the request", c.cfg.NodeID)
	case c.activeEpoch < 0, started && w.activation != c.activations:
		return c.notController()
	case !started && w.deadline > 0 && c.env.Monotonic() > w.deadline:
		c.logger.Info("Request timed out in the controller's queue", "event", w.name)
		c.metrics.TimedOut.Add(1)
		return operation.Reject(kerr.RequestTimedOut)
	}
	return nil
}

// appendBatch gets offsets for a batch, replays it, and only then lets raft replicate it. A record
// that cannot be replayed thus stops this node before it reaches the log.
func (c *Controller) appendBatch(batch []metadata.Versioned) error {
	lastOffset, err := c.quorum.PrepareAppend(c.activeEpoch, batch)
	if err != nil {
		return err
	}
	c.metrics.UncleanElections.Add(int64(c.state.replication.ReportUncleanElections(batch)))
	c.replayBatch(lastOffset-int64(len(batch))+1, batch)
	c.nextOffset = lastOffset + 1
	c.lastAppended = lastOffset
	c.state.registry.Snapshot(lastOffset)
	c.quorum.SchedulePreparedAppend()
	return nil
}

// failWrite completes a failed event. An invalid or oversized request only fails that request. Any
// other error makes the controller resign.
func (c *Controller) failWrite(w *writeEvent, err error) {
	switch {
	case operation.IsRejection(err):
		c.logger.Debug("Rejected request", "event", w.name, "error", err)
		w.done(err)
	case errors.Is(err, raft.ErrNotLeader), errors.Is(err, raft.ErrEpochFenced):
		c.resign("this node no longer leads the quorum")
		w.done(c.notController())
	case errors.Is(err, raft.ErrBatchTooLarge):
		w.done(operation.ErrBatchTooLarge)
	default:
		c.logger.Error("Controller event failed unexpectedly; please report this as a bug", "event", w.name, "error", err)
		c.resign("an event failed")
		w.done(operation.Reject(kerr.UnknownServerError))
	}
}

// deferredEvent is an event that waits until an offset is stable.
type deferredEvent struct {
	offset   int64
	onStable func(err error)
}

// completeUpTo completes the deferred events that wait for the given offset or an earlier one.
func (c *Controller) completeUpTo(offset int64) {
	n := 0
	for ; n < len(c.deferred) && c.deferred[n].offset <= offset; n++ {
		c.deferred[n].onStable(nil)
		c.deferred[n] = deferredEvent{}
	}
	c.deferred = c.deferred[n:]
	if len(c.deferred) == 0 {
		c.deferred = nil
	}
}

// failDeferred fails all deferred events. The next active controller may still commit their
// records.
func (c *Controller) failDeferred(err error) {
	waiting := c.deferred
	c.deferred = nil
	for _, d := range waiting {
		d.onStable(err)
	}
}

// notController returns NOT_CONTROLLER, which makes the client look for the active controller.
func (c *Controller) notController() error {
	if l := c.quorum.LeaderAndEpoch(); l.LeaderID >= 0 && l.LeaderID != c.cfg.NodeID {
		return operation.Rejectf(kerr.NotController,
			"controller %d is a standby; retry at controller %d", c.cfg.NodeID, l.LeaderID)
	}
	return operation.Rejectf(kerr.NotController,
		"controller %d is not active and knows no active controller; retry after the election", c.cfg.NodeID)
}
