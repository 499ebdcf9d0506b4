// Package mover copies replicas between log directories (Kafka's ReplicaAlterLogDirsThread). The copy is
// called the future log. When a future log has caught up, a Mover reports its directory to the controller,
// and swaps the logs only after the controller has accepted the report (KIP-858).
//
// Called by package replica, from any goroutine. A Mover is a core with a queue of its own.
//
// Never creates or deletes a future log, and never holds a partition's lock: the Replica does that.
//
// A power cut can leave a gap in a future log whose two ends are right. So the sizes of both logs are
// compared when a move resumes and when it has caught up, and the move starts again if they differ.
package mover

import (
	"errors"
	"slices"
	"sort"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/replica/logcopy"
	"github.com/ottla-io/ottla/internal/replica/throttle"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Replica is a partition's replica that is being moved.
type Replica interface {
	Name() storage.TopicPartition
	// Directory and FutureDirectory return the ids of the directories of its two logs.
	Directory() (id uuid.UUID, isOnline bool)
	FutureDirectory() uuid.UUID
	// Throttle returns the limit on the copy.
	Throttle() *throttle.Throttle
	// Copy copies up to about limit bytes into the future log, and charges them to the throttle.
	Copy(check *logcopy.Check, limit int) (bytes int, caughtUp bool, err error)
	// Checkpoint makes sure that the future log has at least this high watermark after a crash.
	Checkpoint(highWatermark int64) error
	// Replace copies the remaining records, and makes the future log the replica's log. replaced is
	// false if the future log cannot catch up yet.
	Replace(check *logcopy.Check, limit int) (replaced bool, err error)
	// Report tells the controller the replica's directory. onAccepted, which may be nil, runs once that is stored.
	Report(directory uuid.UUID, onAccepted func())
	// SetFutureReported says whether the controller may have the future log's directory.
	SetFutureReported(bool)
}

// ErrNotMoving is the error of a Replica whose move was cancelled, or that is deleted or offline.
var ErrNotMoving = errors.New("the partition is not being moved")

// Config configures a Mover.
type Config struct {
	StepBytes int           // how much one step copies
	Backoff   time.Duration // the pause after an error, or with nothing to copy
	AfterStep func()        // lets the caller log a step's truncations
}

// Mover copies one replica at a time, so that the first moves finish early instead of all finishing
// late. Its fields are accessed only by events on its queue.
type Mover struct {
	env        env.Env
	cfg        Config
	queue      env.Queue
	moves      []*move
	stepPosted bool      // the next step is already on the queue
	timer      env.Timer // set while every move is backing off or throttled
}

// New returns a Mover without moves.
func New(e env.Env, name string, cfg Config) *Mover {
	return &Mover{env: e, cfg: cfg, queue: e.NewQueue(name)}
}

// Close ends the copying, and leaves the future logs on disk.
func (m *Mover) Close() { m.queue.Close(nil) }

// move is one replica's move in progress.
type move struct {
	replica      Replica
	future       *storage.Log
	sourceDir    uuid.UUID // the id of the directory that the replica is leaving
	report       reportState
	backoffUntil time.Duration
	check        logcopy.Check
	// committed is the future log's high watermark when the controller accepted the report. Checkpointing a
	// later one would take a write for each move of a busy partition.
	committed int64
}

// reportState is what the controller knows about a move.
type reportState int8

const (
	notReported    reportState = iota
	reportSent                 // the report is in flight, so the controller may already have the new directory
	reportAccepted             // the controller has stored the new directory
)

// Add begins to copy a replica into its future log.
func (m *Mover) Add(r Replica, future *storage.Log) {
	from, _ := r.Directory()
	m.queue.Post("move", func() {
		_, end := m.rangeOf(r.Name())
		m.moves = slices.Insert(m.moves, end, &move{replica: r, future: future, sourceDir: from})
		m.postStep()
	})
}

// Drop cancels a move.
func (m *Mover) Drop(name storage.TopicPartition) {
	m.queue.Post("end move", func() {
		// The first may be that of a deleted replica with the same name.
		start, end := m.rangeOf(name)
		for _, mv := range slices.Clone(m.moves[start:end]) {
			m.remove(mv)
		}
	})
}

// rangeOf returns where the moves of a partition are in the sorted list, or would be.
func (m *Mover) rangeOf(name storage.TopicPartition) (start, end int) {
	start = sort.Search(len(m.moves), func(i int) bool { return m.moves[i].replica.Name().Compare(name) >= 0 })
	end = sort.Search(len(m.moves), func(i int) bool { return m.moves[i].replica.Name().Compare(name) > 0 })
	return start, end
}

// remove forgets a move. If the controller has been told the new directory, remove reports the
// source directory again to undo that.
func (m *Mover) remove(mv *move) {
	m.moves = slices.DeleteFunc(m.moves, func(o *move) bool { return o == mv })
	m.withdrawReport(mv)
}

func (m *Mover) withdrawReport(mv *move) {
	mv.replica.SetFutureReported(false)
	if mv.report != notReported {
		mv.replica.Report(mv.sourceDir, nil)
	}
	mv.report = notReported
}

// postStep posts the next step as an event of its own, so that other events can run between steps.
func (m *Mover) postStep() {
	if m.stepPosted {
		return
	}
	m.stepPosted = true
	if m.timer != nil {
		m.timer.Stop()
		m.timer = nil
	}
	m.queue.Post("copy", func() {
		m.stepPosted = false
		m.stepFirstReadyMove()
	})
}

// stepFirstReadyMove advances the first move that is not backing off, unless the throttle delays
// it, and schedules the next step.
func (m *Mover) stepFirstReadyMove() {
	now, earliestRetry := m.env.Monotonic(), time.Duration(-1)
	for _, mv := range m.moves {
		if mv.backoffUntil <= now {
			wait := mv.replica.Throttle().Delay()
			if wait == 0 {
				m.step(mv)
				m.cfg.AfterStep()
			}
			m.stepAfter(wait)
			return
		}
		if earliestRetry < 0 || mv.backoffUntil < earliestRetry {
			earliestRetry = mv.backoffUntil
		}
	}
	if earliestRetry >= 0 {
		m.stepAfter(earliestRetry - now)
	}
}

// stepAfter schedules the next step.
func (m *Mover) stepAfter(d time.Duration) {
	if d <= 0 {
		m.postStep()
		return
	}
	if m.timer != nil {
		m.timer.Stop()
	}
	m.timer = m.queue.After(d, "resume copying", func() { m.timer = nil; m.postStep() })
}

// step copies the next records of one move. Once the future log has caught up, it reports the new
// directory to the controller, and once the controller has accepted that, it finishes the move.
func (m *Mover) step(mv *move) {
	limit := int(min(int64(m.cfg.StepBytes), max(mv.replica.Throttle().Allowance(), 1)))
	copiedBytes, caughtUp, err := mv.replica.Copy(&mv.check, limit)
	switch {
	case err != nil:
		m.onError(mv, err)
	case mv.report == notReported && caughtUp:
		m.reportFutureDirectory(mv)
	case mv.report == reportAccepted && (caughtUp || copiedBytes < limit):
		m.finish(mv)
	case copiedBytes == 0: // wait for new records, or for the controller
		mv.backoffUntil = m.env.Monotonic() + m.cfg.Backoff
	}
}

// reportFutureDirectory tells the controller the replica's new directory. Copying continues
// meanwhile. It first flushes the future log, because from now on that log takes over at a start that
// finds the source directory offline.
func (m *Mover) reportFutureDirectory(mv *move) {
	if err := mv.future.Flush(); err != nil {
		m.onError(mv, err)
		return
	}
	mv.report = reportSent
	mv.replica.SetFutureReported(true)
	mv.replica.Report(mv.replica.FutureDirectory(), func() {
		m.queue.Post("directory accepted", func() {
			if mv.report == reportSent {
				mv.report, mv.backoffUntil = reportAccepted, 0
				mv.committed = mv.future.HighWatermark()
				m.postStep()
			}
		})
	})
}

// finish replaces the log with the future log.
func (m *Mover) finish(mv *move) {
	// Flush most of the future log now, so that Replace holds the partition's lock only briefly.
	if err := mv.future.Flush(); err != nil {
		m.onError(mv, err)
		return
	}
	if err := mv.replica.Checkpoint(mv.committed); err != nil {
		m.onError(mv, err)
		return
	}
	replaced, err := mv.replica.Replace(&mv.check, m.cfg.StepBytes)
	switch {
	case replaced:
		if err != nil {
			m.env.Logger().Error("Replica went offline while moving between directories; check both disks",
				"topic", mv.replica.Name().Topic, "partition", mv.replica.Name().Partition, "error", err)
		}
		if dir, ok := mv.replica.Directory(); !ok || dir != mv.sourceDir {
			// The replica has left its source directory, so remove must not report that directory
			// again.
			mv.report = notReported
		}
		m.remove(mv)
	case err != nil:
		m.onError(mv, err)
	default:
		mv.backoffUntil = m.env.Monotonic() + m.cfg.Backoff
	}
}

// onError makes a move back off before it retries. If the error says that the move was cancelled,
// onError forgets the move instead, and if it says that the copy is wrong, it empties the copy.
func (m *Mover) onError(mv *move, err error) {
	if errors.Is(err, ErrNotMoving) {
		m.remove(mv)
		return
	}
	if errors.Is(err, logcopy.ErrDiffers) {
		m.env.Logger().Warn("Restarting a move between log directories; the source is kept until the new copy is whole",
			"topic", mv.replica.Name().Topic, "partition", mv.replica.Name().Partition, "reason", err)
		m.withdrawReport(mv)
		if err = mv.future.TruncateFullyAndStartAt(0); err == nil {
			return
		}
	}
	if !errors.Is(err, storage.ErrDiskFull) { // the directory reports that itself
		m.env.Logger().Error("Cannot copy a replica to its new directory; retrying",
			"topic", mv.replica.Name().Topic, "partition", mv.replica.Name().Partition, "error", err)
	}
	mv.backoffUntil = m.env.Monotonic() + m.cfg.Backoff
}
