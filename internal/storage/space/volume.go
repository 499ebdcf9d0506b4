package space

import (
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ottla-io/ottla/internal/condition"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/kerr"
)

// ErrFull is the error of an append that was refused or undone for lack of space. It is no disk
// failure. Clients see NOT_ENOUGH_REPLICAS, which all of them retry and which says that nothing was
// appended; older clients give up on KAFKA_STORAGE_ERROR.
var ErrFull error = fullError{}

type fullError struct{}

func (fullError) Error() string { return "the log directory is out of disk space" }
func (fullError) Unwrap() error { return kerr.NotEnoughReplicas }

// Priority says how much of the reserve a write may use.
type Priority int

// The priorities, from the first that is refused to the last.
const (
	// Produced records of clients may use none of the reserve.
	Produced Priority = iota
	// Replicated records may use half, so that a follower takes what a leader with the same disk took.
	Replicated
	// Compacted segments may use three quarters, because the cleaner needs space before it frees any.
	Compacted
	// Essential writes are transaction markers, the coordinators' records and periodic checkpoints.
	// They leave only lastBytes, for the metadata log and for deletions.
	Essential
)

const (
	minReserve, maxReserve = 32 << 20, 1 << 30
	lastBytes              = 256 << 10
	// unlimited is the free space of a volume that statfs cannot measure.
	unlimited = math.MaxInt64 / 4
	// minCheckBytes keeps the checks from getting ever more frequent as the reserve comes near.
	minCheckBytes = 64 << 10

	checkInterval   = time.Second // after an append, and while the directory is full
	reclaimInterval = 5 * time.Second
)

// ReserveOf returns the reserve of a volume: by default 1% within bounds, and at most a quarter.
func ReserveOf(configured, total int64) int64 {
	if configured >= 0 {
		return min(configured, unlimited)
	}
	return min(max(total/100, minReserve), maxReserve, total/4)
}

// Volume estimates the free space of one directory as the result of the last statfs, minus the
// bytes written since. A nil Volume admits everything.
type Volume struct {
	m          *Monitor
	dir, alias string

	written     atomic.Int64 // since the start
	limit       atomic.Int64 // the value of written at which no space is left
	checkAt     atomic.Int64 // the value of written above which statfs is due
	reserve     atomic.Int64
	full        atomic.Bool
	hasBallast  atomic.Bool
	writeFailed atomic.Bool // a write has found no space, whatever statfs says
	checkQueued atomic.Bool
	timerSet    atomic.Bool

	// checkMu is held throughout a check, and guards the fields below it.
	checkMu     sync.Mutex
	reported    bool // the condition is raised
	nextReclaim time.Duration

	mu       sync.Mutex
	removals []*removal // oldest first
}

func newVolume(m *Monitor, dir, alias string) *Volume {
	v := &Volume{m: m, dir: dir, alias: alias}
	v.limit.Store(unlimited)
	v.checkAt.Store(unlimited)
	_, err := m.env.FS().Stat(v.ballastPath())
	v.hasBallast.Store(err == nil)
	return v
}

func (v *Volume) free() int64 { return v.limit.Load() - v.written.Load() }

// Allows reports whether there is space for a write of the given priority.
func (v *Volume) Allows(p Priority) bool {
	if v == nil {
		return true
	}
	free, reserve := v.free(), v.reserve.Load()
	switch p {
	case Produced:
		return free >= reserve && !v.full.Load()
	case Replicated:
		return free >= reserve/2
	case Compacted:
		return free >= reserve/4
	default:
		return free >= min(lastBytes, reserve/32) || v.hasBallast.Load()
	}
}

// HasRoomFor measures the volume, and reports whether producers could still write after a new file
// has taken n bytes.
func (v *Volume) HasRoomFor(n int64) bool {
	if v == nil {
		return true
	}
	total, free, err := v.m.env.FS().Usage(v.dir)
	return err != nil || total <= 0 || free-n > ReserveOf(v.m.opts.Reserve, total)
}

// HasRoomToCompact measures the volume, and reports whether the cleaner can write n bytes without stopping producers
// that could otherwise write.
func (v *Volume) HasRoomToCompact(n int64) bool {
	if v == nil {
		return true
	}
	total, free, err := v.m.env.FS().Usage(v.dir)
	if err != nil || total <= 0 || v.writeFailed.Load() {
		return false
	}
	kept := ReserveOf(v.m.opts.Reserve, total)
	if free < kept {
		kept /= 4 // as in Allows
	}
	return free-n >= kept
}

// NoteFreed measures the volume after a large file has been removed, so that producers need not wait for the next check.
func (v *Volume) NoteFreed() {
	if v != nil {
		v.check(false /* withBallast */)
	}
}

// IsFullAt reports whether producers cannot write, given the result of a statfs. An idle broker does not
// measure its volumes, so Allows may not know yet.
func (v *Volume) IsFullAt(total, free int64) bool {
	return v != nil && (v.full.Load() || total > 0 && free < ReserveOf(v.m.opts.Reserve, total))
}

// Admit is Allows for an append. It also makes sure that the volume is measured again soon, since
// other programs may be writing to it.
func (v *Volume) Admit(p Priority) error {
	if v == nil {
		return nil
	}
	v.checkLater()
	if !v.Allows(p) {
		return ErrFull
	}
	return nil
}

// charge counts bytes that were written or preallocated.
func (v *Volume) charge(n int64) {
	if v.written.Add(n) > v.checkAt.Load() {
		v.checkSoon()
	}
}

func (v *Volume) checkSoon() {
	if v.m.running.Load() && !v.checkQueued.Load() && !v.checkQueued.Swap(true) {
		v.m.env.Go("check-disk-space", func() {
			defer v.checkQueued.Store(false)
			v.check(true /* withBallast */)
		})
	}
}

func (v *Volume) checkLater() {
	if !v.timerSet.Load() && v.m.running.Load() && !v.timerSet.Swap(true) {
		v.m.env.AfterFunc(checkInterval, func() {
			v.timerSet.Store(false)
			if v.checkSoon(); v.full.Load() {
				v.checkLater()
			}
		})
	}
}

// measure calls statfs, and returns the free bytes and the reserve.
func (v *Volume) measure() (free, reserve int64) {
	before := v.written.Load()
	total, free, err := v.m.env.FS().Usage(v.dir)
	reserve = ReserveOf(v.m.opts.Reserve, total)
	if err != nil || total <= 0 {
		free, reserve = unlimited, 0
	}
	free = min(max(free, 0), unlimited)
	// Check again after a quarter of the space above the reserve, since other directories may be on
	// the same volume, and at the latest when the reserve is reached.
	step := max(free/4, minCheckBytes)
	if above := free - reserve; above >= 0 {
		step = max(above/4, min(above, minCheckBytes))
	}
	v.reserve.Store(reserve)
	v.limit.Store(before + free)
	v.checkAt.Store(before + step)
	return free, reserve
}

// check measures the volume, and begins or ends the state of being full.
func (v *Volume) check(withBallast bool) {
	v.checkMu.Lock()
	defer v.checkMu.Unlock()
	if !v.m.running.Load() {
		return
	}
	free, reserve := v.measure()
	needed := reserve
	if v.full.Load() {
		needed += reserve / 8 // so that the state does not flap
	}
	if free < needed && v.removeDeleted() {
		free, _ = v.measure()
	}
	full := free < needed
	if withBallast && free > reserve/2 {
		// statfs does not show a quota or a lack of inodes. After a failed write, only a write that
		// succeeds proves that there is space again.
		failed := v.writeFailed.Swap(false)
		if (failed || !v.hasBallast.Load()) && v.isNoSpace(v.writeBallast(reserve, failed)) {
			v.writeFailed.Store(true)
		}
	}
	if v.writeFailed.Load() {
		v.limit.Store(v.written.Load() + min(free, reserve/8))
		full = true
	}
	v.full.Store(full)
	v.report(full, free, reserve)
	if !full {
		return
	}
	v.checkLater()
	if now := v.m.env.Monotonic(); now >= v.nextReclaim && v.m.opts.Reclaim != nil {
		v.nextReclaim = now + reclaimInterval
		v.m.opts.Reclaim()
	}
}

func (v *Volume) report(full bool, free, reserve int64) {
	subject, logger := condition.Subject{Directory: v.dir}, v.m.env.Logger()
	if full {
		detail := fmt.Sprintf("%d bytes are free, and the reserve is %d", free, reserve)
		if free > reserve && v.writeFailed.Load() {
			detail = fmt.Sprintf("writes fail although %d bytes are free; check quotas and inodes", free)
		}
		v.m.opts.Conditions.Raise(condition.DiskFull, subject, detail)
		if !v.reported && v.dir == v.m.opts.MetadataOnlyDir {
			logger.Warn("The disk of the metadata log is down to its reserve; add space", "dir", v.dir, "reason", detail)
		} else if !v.reported {
			logger.Warn("Log directory is full, so producers are refused; delete topics, lower retention or add space",
				"dir", v.dir, "reason", detail)
		}
	} else if v.reported {
		v.m.opts.Conditions.Clear(condition.DiskFull, subject)
		logger.Info("Log directory has space again", "dir", v.dir, "freeBytes", free)
	}
	v.reported = full
}

// noteNoSpace corrects the estimate after a failed write. It reports whether the volume already
// counted as full.
func (v *Volume) noteNoSpace() (wasFull bool) {
	v.writeFailed.Store(true)
	v.limit.Store(v.written.Load())
	wasFull = v.full.Swap(true)
	if !wasFull {
		v.checkSoon()
	}
	v.checkLater()
	return wasFull
}

// removal is the removal of files that have been renamed for deletion.
type removal struct{ run func() }

// RemoveAfter calls remove once: after delay, or as soon as the volume is full. remove must take no
// lock, because a write that needs the space may call it.
func (v *Volume) RemoveAfter(e env.Env, delay time.Duration, remove func()) {
	if v == nil {
		e.AfterFunc(delay, remove)
		return
	}
	r := &removal{remove}
	v.mu.Lock()
	v.removals = append(v.removals, r)
	v.mu.Unlock()
	e.AfterFunc(delay, func() {
		if v.take(r) {
			remove()
		}
	})
	if v.full.Load() {
		v.checkSoon()
	}
}

// take reports whether r was still waiting, and ends its wait.
func (v *Volume) take(r *removal) bool {
	v.mu.Lock()
	defer v.mu.Unlock()
	i := slices.Index(v.removals, r)
	switch {
	case i == 0: // the usual case, which must not move the others
		v.removals[0], v.removals = nil, v.removals[1:]
	case i > 0:
		v.removals = slices.Delete(v.removals, i, i+1)
	}
	return i >= 0
}

// removeDeleted runs the waiting removals, and reports whether there were any.
func (v *Volume) removeDeleted() bool {
	v.mu.Lock()
	removals := v.removals
	v.removals = nil
	v.mu.Unlock()
	for _, r := range removals {
		r.run()
	}
	return len(removals) > 0
}

func (v *Volume) isNoSpace(err error) bool { return err != nil && v.m.env.FS().IsNoSpace(err) }
