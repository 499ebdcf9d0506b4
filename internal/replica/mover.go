package replica

import (
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/uuid"
)

// mover copies replicas between log directories (Kafka's ReplicaAlterLogDirsThread). It copies one
// replica at a time, so that the first moves finish early instead of all finishing late. The copy
// is called the future log. When a future log has caught up, the mover reports its directory to the
// controller, and swaps the logs only after the controller has accepted the report (KIP-858).
//
// The mover's fields are accessed only by events on its queue.
type mover struct {
	manager    *Manager
	queue      env.Queue
	moves      []*move
	stepPosted bool      // the next step is already on the queue
	timer      env.Timer // set while every move is backing off or throttled
}

// move is one replica's move in progress.
type move struct {
	p            *Partition
	future       Log
	sourceDir    uuid.UUID // the id of the directory that the replica is leaving
	report       reportState
	backoffUntil time.Duration
	backlog      backlog
	check        copyCheck
}

// reportState is what the controller knows about a move.
type reportState int8

const (
	notReported    reportState = iota
	reportSent                 // the report is in flight, so the controller may already have the new directory
	reportAccepted             // the controller has stored the new directory
)

// moverOf returns the mover that is responsible for a partition.
func (m *Manager) moverOf(p *Partition) *mover {
	m.mu.Lock()
	defer m.mu.Unlock()
	i := p.Shard(len(m.movers))
	if m.movers[i] == nil {
		m.movers[i] = &mover{manager: m, queue: m.env.NewQueue("alter-log-dirs-" + strconv.Itoa(i))}
	}
	return m.movers[i]
}

func (m *Manager) closeMovers() {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, v := range m.movers {
		if v != nil {
			v.queue.Close(nil)
		}
	}
}

// add begins a move. It may be called from any goroutine.
func (m *mover) add(p *Partition, future Log) {
	from, _ := m.manager.logs.DirectoryOf(p.Name())
	m.queue.Post("move", func() {
		m.moves = append(m.moves, &move{p: p, future: future, sourceDir: from})
		slices.SortStableFunc(m.moves, func(a, b *move) int { return a.p.Name().Compare(b.p.Name()) })
		m.postStep()
	})
}

// drop cancels a move. It may be called from any goroutine.
func (m *mover) drop(p *Partition) {
	m.queue.Post("end move", func() {
		if i := slices.IndexFunc(m.moves, func(mv *move) bool { return mv.p == p }); i >= 0 {
			m.remove(m.moves[i])
		}
	})
}

// remove forgets a move. If the controller has been told the new directory, remove reports the
// source directory again to undo that.
func (m *mover) remove(mv *move) {
	m.moves = slices.DeleteFunc(m.moves, func(o *move) bool { return o == mv })
	m.withdrawReport(mv)
}

func (m *mover) withdrawReport(mv *move) {
	mv.p.futureDirReported.Store(false)
	if mv.report != notReported {
		m.manager.reportDirectory(mv.p, mv.sourceDir, nil)
	}
	mv.report = notReported
}

// postStep posts the next step as an event of its own, so that other events can run between steps.
func (m *mover) postStep() {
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
func (m *mover) stepFirstReadyMove() {
	now, earliestRetry := m.manager.env.Monotonic(), time.Duration(-1)
	for _, mv := range m.moves {
		if mv.backoffUntil <= now {
			wait := mv.throttle().Delay()
			if wait == 0 {
				m.step(mv)
				m.manager.logs.ReportTruncations()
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
func (m *mover) stepAfter(d time.Duration) {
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
func (m *mover) step(mv *move) {
	limit := int(min(int64(m.manager.cfg.MoveBytes), max(mv.throttle().Allowance(), 1)))
	start, end := mv.future.StartOffset(), mv.future.EndOffset()
	copiedBytes, caughtUp, err := mv.p.copyToFuture(mv.future, &mv.check, limit)
	mv.recordCopy(copiedBytes, end)
	switch {
	case err != nil:
		m.onError(mv, err)
	case mv.report == notReported && caughtUp:
		m.reportFutureDirectory(mv)
	case mv.report == reportAccepted && (caughtUp || copiedBytes < limit):
		m.finish(mv)
	case copiedBytes == 0: // wait for new records, or for the controller
		mv.backoffUntil = m.manager.env.Monotonic() + m.manager.cfg.MoveBackoff
	}
	if mv.future.StartOffset() > start {
		mv.p.wake() // a DeleteRecords may wait for the future log's start offset
	}
}

// reportFutureDirectory tells the controller the replica's new directory. Copying continues
// meanwhile. It first flushes the future log, because from now on that log takes over at a start that
// finds the source directory offline.
func (m *mover) reportFutureDirectory(mv *move) {
	if err := mv.future.Flush(); err != nil {
		m.onError(mv, err)
		return
	}
	mv.report = reportSent
	mv.p.futureDirReported.Store(true)
	m.manager.reportDirectory(mv.p, m.manager.logs.FutureDirectory(mv.p.Name()), func() {
		m.queue.Post("directory accepted", func() {
			if mv.report == reportSent {
				mv.report, mv.backoffUntil = reportAccepted, 0
				m.postStep()
			}
		})
	})
}

// finish replaces the log with the future log.
func (m *mover) finish(mv *move) {
	// Flush most of the future log now, so that replaceLog holds the partition's lock only briefly.
	if err := mv.future.Flush(); err != nil {
		m.onError(mv, err)
		return
	}
	replaced, err := mv.p.replaceLog(mv.future, &mv.check, m.manager.cfg.MoveBytes)
	switch {
	case replaced:
		if err != nil {
			m.manager.env.Logger().Error("Replica went offline while moving between directories; check both disks",
				"topic", mv.p.Topic, "partition", mv.p.Index, "error", err)
		}
		if dir, ok := m.manager.logs.DirectoryOf(mv.p.Name()); !ok || dir != mv.sourceDir {
			// The replica has left its source directory, so remove must not report that directory
			// again.
			mv.report = notReported
		}
		m.remove(mv)
		mv.p.wake()
	case err != nil:
		m.onError(mv, err)
	default:
		mv.backoffUntil = m.manager.env.Monotonic() + m.manager.cfg.MoveBackoff
	}
}

// onError makes a move back off before it retries. If the error says that the move was cancelled,
// onError forgets the move instead, and if it says that the copy is wrong, it empties the copy.
func (m *mover) onError(mv *move, err error) {
	if errors.Is(err, errNotMoving) {
		m.remove(mv)
		return
	}
	if errors.Is(err, errCopyDiffers) {
		m.manager.env.Logger().Warn("Restarting a move between log directories; the source is kept until the new copy is whole",
			"topic", mv.p.Topic, "partition", mv.p.Index, "reason", err)
		m.withdrawReport(mv)
		if err = mv.future.TruncateFullyAndStartAt(0); err == nil {
			return
		}
	}
	if !errors.Is(err, ErrDiskFull) { // the directory reports that itself
		m.manager.env.Logger().Error("Cannot copy a replica to its new directory; retrying",
			"topic", mv.p.Topic, "partition", mv.p.Index, "error", err)
	}
	mv.backoffUntil = m.manager.env.Monotonic() + m.manager.cfg.MoveBackoff
}
