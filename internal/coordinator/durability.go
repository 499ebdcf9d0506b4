package coordinator

import (
	"slices"

	"github.com/ottla-io/ottla/internal/kerr"
)

// durability tracks the fsyncs that a shard's events have asked for. A shard runs one fsync at a time,
// outside its queue, and all requests that arrive meanwhile share the next one.
type durability struct {
	wanted  int64 // the records below this offset are to be fsynced
	running bool
	waiting []waiting // in the order of their deadlines
	expiry  *Timer    // due no later than waiting[0]
}

// StartFsync begins to make the records below end durable on this broker's disk, and does not wait.
// The fsync thus runs while the followers copy the records.
func (sh *Shard) StartFsync(end int64) {
	if sh.log.DurableEnd() < end {
		sh.durability.wanted = max(sh.durability.wanted, end)
		sh.fsyncIfWanted()
	}
}

// WhenDurable calls done when the committed records below end are on this broker's disk: at once if they
// are. Other events go on meanwhile. The error is CoordinatorNotAvailable after Config.CommitTimeout, and
// NotCoordinator if the fsync fails or the shard is unloaded.
func (sh *Shard) WhenDurable(end int64, done func(error)) {
	d := &sh.durability
	switch {
	case !sh.Active():
		done(kerr.NotCoordinator)
	case sh.log.DurableEnd() >= end:
		done(nil)
	default:
		d.waiting = append(d.waiting, waiting{end, sh.env.Monotonic() + sh.cfg.CommitTimeout, done})
		if !d.expiry.Running() {
			d.expiry.Reset(sh.cfg.CommitTimeout)
		}
		sh.StartFsync(end)
	}
}

// fsyncIfWanted starts an fsync, unless one is running or the wanted records are still in the open batch.
func (sh *Shard) fsyncIfWanted() {
	d := &sh.durability
	if d.wanted == 0 || d.running || !sh.Active() || (sh.batchOpen && d.wanted > sh.batchBase) {
		return
	}
	end := d.wanted
	d.wanted = 0
	d.running = true
	sh.env.Go("fsync coordinator log", func() {
		err := sh.log.FlushTo(end)
		sh.Post("fsynced", func() { sh.onFsync(end, err) })
	})
}

func (sh *Shard) onFsync(end int64, err error) {
	sh.durability.running = false
	if err != nil {
		sh.noteWriteError(err)
		err = kerr.NotCoordinator
	} else {
		end = max(end, sh.log.DurableEnd())
	}
	sh.fsyncIfWanted()
	sh.endDurabilityWaits(err, func(w waiting) bool { return w.offset <= end })
}

// expireDurabilityWaits answers those who have waited too long for a hung disk.
func (sh *Shard) expireDurabilityWaits() {
	d, now := &sh.durability, sh.env.Monotonic()
	if len(d.waiting) > 0 && d.waiting[0].deadline <= now {
		sh.noteWriteError(errFsyncTimeout)
	}
	sh.endDurabilityWaits(kerr.CoordinatorNotAvailable, func(w waiting) bool { return w.deadline <= now })
	if len(d.waiting) > 0 {
		d.expiry.Reset(d.waiting[0].deadline - now)
	}
}

// endDurabilityWaits passes err to the waits that match. Their callbacks may begin new waits.
func (sh *Shard) endDurabilityWaits(err error, matches func(waiting) bool) {
	var ended []waiting
	for _, w := range sh.durability.waiting {
		if matches(w) {
			ended = append(ended, w)
		}
	}
	sh.durability.waiting = slices.DeleteFunc(sh.durability.waiting, matches)
	for _, w := range ended {
		w.done(err)
	}
}
