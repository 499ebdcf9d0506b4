package journal

import "time"

// A record that compaction, retention or a deletion has removed must also leave the journal. So a lap ends after
// maxLapAge, even if it is empty, as long as the file has any entry. The entries of lap 5 are then gone within about 90 s:
//
//   - The closing frame of lap 6 declares lap 5 free.
//   - Lap 7 overwrites lap 5 from the start of their half.
//   - Once lap 7 has ended, the journal wipes what is left of lap 5, from the end down.
//
// Steady traffic so does nearly all of the work. Each step of a wipe takes the place of a commit, and touches only the
// half that takes no frames. A journal without entries has no timer, and writes nothing.

const (
	maxLapAge = 25 * time.Second
	// stepInterval paces a wipe at 5 MB/s, and is the shortest pause between two turns of upkeep.
	stepInterval = 50 * time.Millisecond
	// stepsPerPunch sets how much of a grown half goes back to the file system at once, to 16 MiB.
	stepsPerPunch = 64
)

// upkeep is the state of the work that time causes. Only the caller that commits uses it.
type upkeep struct {
	lapBegan         time.Duration
	hasUnsyncedZeros bool
	// wasFullAt is when a commit last found the journal full. isFullReported is set while OnFull has said so.
	wasFullAt      time.Duration
	isFullReported bool
}

// planUpkeep has tend run after a delay, unless it will run earlier.
func (j *Journal) planUpkeep(delay time.Duration) {
	j.mu.Lock()
	defer j.mu.Unlock()
	at := j.env.Monotonic() + delay
	if j.failure != nil || (j.timer != nil && (j.timerAt <= at || !j.timer.Stop())) {
		return
	}
	j.timerAt = at
	j.timer = j.env.AfterFunc(delay, func() { j.env.Go("tend-journal", j.tend) })
}

// tend takes the place of the next commit, and does what is due.
func (j *Journal) tend() {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.isUpkeepWaiting = true
	for j.committing {
		j.committed.Wait()
	}
	j.isUpkeepWaiting, j.timer = false, nil
	if j.failure == nil {
		j.committing = true
		j.fail(j.unlocked(j.doUpkeep))
		j.committing = false
	}
	j.committed.Broadcast()
}

func (j *Journal) doUpkeep() error {
	if j.hasUnsyncedZeros { // no commit has taken them along
		if err := j.sync(); err != nil {
			return err
		}
	}
	var err error
	switch other := j.half(j.lap + 1); {
	case other.stale > other.used:
		err = j.wipeStep(other)
	case j.hasEntries() && j.lapAge() >= maxLapAge && j.previous.Load() == 0:
		err = j.nextLap()
	}
	j.paceFreeing()
	j.endFullReport()
	if delay, isNeeded := j.nextUpkeep(); isNeeded {
		j.planUpkeep(delay)
	}
	return err
}

func (j *Journal) hasEntries() bool { return j.halves[0].stale > 0 || j.halves[1].stale > 0 }

func (j *Journal) lapAge() time.Duration { return j.env.Monotonic() - j.lapBegan }

func (j *Journal) nextUpkeep() (delay time.Duration, isNeeded bool) {
	other := j.half(j.lap + 1)
	switch {
	case j.hasUnsyncedZeros || other.stale > other.used:
		return stepInterval, true
	case j.previous.Load() != 0:
		return max(freeingTime/time.Duration(j.previousLinks), stepInterval), true
	case j.hasEntries():
		return max(maxLapAge-j.lapAge(), 0), true
	}
	return maxLapAge, j.isFullReported
}

// wipeStep removes some of a half's stale bytes. It returns the blocks of the grown part to the file system, and
// overwrites the fixed part.
func (j *Journal) wipeStep(h *half) error {
	j.hasUnsyncedZeros = true
	defer h.endWipe()
	if keep := max(j.fixedBytes, h.used); h.filled > keep {
		from := max(keep, h.filled-stepsPerPunch*j.stepBytes())
		if j.file.Punch(h.start+from, h.start+j.halfBytes) == nil { // not every file system can
			h.filled, h.stale = from, min(h.stale, from)
			return nil
		}
	}
	from, to := max(h.used, h.stale-j.stepBytes()), h.stale
	h.stale = from
	return writeZeros(j.file, h.start+from, h.start+to)
}

// endWipe notes that only the entries of the half's ended lap are left, if that is so. Its closing frame has none.
func (h *half) endWipe() {
	if h.stale <= h.used {
		h.stale = h.used - sectorBytes
	}
}
