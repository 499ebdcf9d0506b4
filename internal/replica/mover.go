package replica

import (
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/uuid"
)

// mover copies replicas between log directories (Kafka's ReplicaAlterLogDirsThread). It works on
// one replica at a time, so that each move ends early. When a future log has caught up, the mover
// reports its directory to the controller, and swaps the logs only after the controller has
// accepted it (KIP-858). Its state is owned by the queue.
type mover struct {
	m          *Manager
	queue      env.Queue
	moves      []*move
	stepPosted bool
	timer      env.Timer // set while every move is backing off or throttled
}

// move is one replica's move in progress.
type move struct {
	p            *Partition
	future       Log
	from         uuid.UUID // the current directory
	report       reportState
	backoffUntil time.Duration
}

// reportState is what the controller knows about a move.
type reportState int8

const (
	notReported    reportState = iota
	reportSent                 // the controller may already have the new directory
	reportAccepted             // it has recorded the new directory
)

// moverOf returns the mover that is responsible for a partition.
func (m *Manager) moverOf(p *Partition) *mover {
	m.mu.Lock()
	defer m.mu.Unlock()
	i := p.Shard(len(m.movers))
	if m.movers[i] == nil {
		m.movers[i] = &mover{m: m, queue: m.env.NewQueue("alter-log-dirs-" + strconv.Itoa(i))}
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
func (v *mover) add(p *Partition, future Log) {
	from, _ := v.m.logs.DirectoryOf(p.Name())
	v.queue.Post("move", func() {
		v.moves = append(v.moves, &move{p: p, future: future, from: from})
		slices.SortStableFunc(v.moves, func(a, b *move) int { return a.p.Name().Compare(b.p.Name()) })
		v.postStep()
	})
}

// drop cancels a move. It may be called from any goroutine.
func (v *mover) drop(p *Partition) {
	v.queue.Post("end move", func() {
		if i := slices.IndexFunc(v.moves, func(mv *move) bool { return mv.p == p }); i >= 0 {
			v.remove(v.moves[i])
		}
	})
}

// remove forgets a move. If the new directory was reported, it reports the old one again.
func (v *mover) remove(mv *move) {
	v.moves = slices.DeleteFunc(v.moves, func(o *move) bool { return o == mv })
	mv.p.futureDirReported.Store(false)
	if mv.report != notReported {
		v.m.reportDirectory(mv.p, mv.from, nil)
	}
}

// postStep runs the next step as a separate event, so that other events can run in between.
func (v *mover) postStep() {
	if v.stepPosted {
		return
	}
	v.stepPosted = true
	if v.timer != nil {
		v.timer.Stop()
		v.timer = nil
	}
	v.queue.Post("copy", func() {
		v.stepPosted = false
		v.next()
	})
}

// next continues the first move that is not backing off.
func (v *mover) next() {
	now, earliest := v.m.env.Monotonic(), time.Duration(-1)
	for _, mv := range v.moves {
		if mv.backoffUntil <= now {
			wait := v.m.throttles.moves.Delay()
			if wait == 0 {
				v.step(mv)
			}
			v.stepAfter(wait)
			return
		}
		if earliest < 0 || mv.backoffUntil < earliest {
			earliest = mv.backoffUntil
		}
	}
	if earliest >= 0 {
		v.stepAfter(earliest - now)
	}
}

// stepAfter schedules the next step.
func (v *mover) stepAfter(d time.Duration) {
	if d <= 0 {
		v.postStep()
		return
	}
	if v.timer != nil {
		v.timer.Stop()
	}
	v.timer = v.queue.After(d, "copy on", func() { v.timer = nil; v.postStep() })
}

// step advances one move.
func (v *mover) step(mv *move) {
	limit := int(min(int64(v.m.cfg.MoveBytes), max(v.m.throttles.moves.Allowance(), 1)))
	start := mv.future.StartOffset()
	n, caughtUp, err := mv.p.copyToFuture(mv.future, limit)
	v.m.throttles.moves.Record(n)
	switch {
	case err != nil:
		v.onError(mv, err)
	case mv.report == notReported && caughtUp:
		v.reportFutureDirectory(mv)
	case mv.report == reportAccepted && (caughtUp || n < limit):
		v.finish(mv)
	case n == 0: // wait for new records, or for the controller
		mv.backoffUntil = v.m.env.Monotonic() + v.m.cfg.MoveBackoff
	}
	if mv.future.StartOffset() > start {
		mv.p.wake() // a DeleteRecords may wait for the future log's start offset
	}
}

// reportFutureDirectory tells the controller the replica's new directory. Copying continues
// meanwhile.
func (v *mover) reportFutureDirectory(mv *move) {
	mv.report = reportSent
	mv.p.futureDirReported.Store(true)
	v.m.reportDirectory(mv.p, v.m.logs.FutureDirectory(mv.p.Name()), func() {
		v.queue.Post("directory accepted", func() {
			if mv.report == reportSent {
				mv.report, mv.backoffUntil = reportAccepted, 0
				v.postStep()
			}
		})
	})
}

// finish replaces the log with the future log.
func (v *mover) finish(mv *move) {
	if err := mv.future.Flush(); err != nil { // flush first, to keep the partition's lock short
		v.onError(mv, err)
		return
	}
	done, err := mv.p.replaceLog(mv.future, v.m.cfg.MoveBytes)
	switch {
	case done:
		if err != nil {
			v.m.env.Logger().Error("Replica went offline while moving between directories; check both disks",
				"topic", mv.p.Topic, "partition", mv.p.Index, "error", err)
		}
		if dir, ok := v.m.logs.DirectoryOf(mv.p.Name()); !ok || dir != mv.from {
			mv.report = notReported // the reported directory is correct, so remove must not undo it
		}
		v.remove(mv)
		mv.p.wake()
	case err != nil:
		v.onError(mv, err)
	default:
		mv.backoffUntil = v.m.env.Monotonic() + v.m.cfg.MoveBackoff
	}
}

// onError backs off, or forgets the move if it no longer exists.
func (v *mover) onError(mv *move, err error) {
	if errors.Is(err, errNotMoving) {
		v.remove(mv)
		return
	}
	v.m.env.Logger().Error("Cannot copy a replica to its new directory; retrying",
		"topic", mv.p.Topic, "partition", mv.p.Index, "error", err)
	mv.backoffUntil = v.m.env.Monotonic() + v.m.cfg.MoveBackoff
}
