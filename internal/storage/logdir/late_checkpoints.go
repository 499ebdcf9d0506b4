package logdir

import (
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

// A checkpoint file lists all logs of its directory. If each deletion, move or pass of the cleaner rewrote it, work on
// many partitions would be quadratic. So such work only marks the file as outdated, and one write follows the whole
// round. That is safe only for an entry that a crash may leave too low, or whose log is gone.

const (
	// roundPause is how long work on a directory must pause for its round to count as over.
	roundPause = time.Second
	// maxRound bounds the delay beside work that never pauses.
	maxRound = 10 * time.Second
)

// lateCheckpoints is the state of a directory's round. The Manager's mu guards it.
type lateCheckpoints struct {
	outdated        map[string]bool // by the file's name
	timer           env.Timer       // nil between rounds
	began, lastWork time.Duration   // on the monotonic clock
}

// checkpointLater has a checkpoint file rewritten when the directory's round of work is over.
func (m *Manager) checkpointLater(d *directory, name string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	d.late.outdated[name] = true
	d.late.lastWork = m.env.Monotonic()
	if d.late.timer == nil {
		d.late.began = d.late.lastWork
		m.checkRoundAfter(d, roundPause)
	}
}

// checkRoundAfter is called with mu held.
func (m *Manager) checkRoundAfter(d *directory, wait time.Duration) {
	d.late.timer = m.queue.After(wait, "late checkpoints", func() {
		if !m.tryEndRound(d) {
			return
		}
		if err := m.writeOutdated(d); err != nil {
			m.fail(d, err)
		}
	})
}

// tryEndRound reports whether the outdated files should be written now. If they should be later, it sets the timer again.
func (m *Manager) tryEndRound(d *directory) bool {
	hasSpace := m.canCheckpoint(d)
	m.mu.Lock()
	defer m.mu.Unlock()
	wait := min(d.late.lastWork+roundPause, d.late.began+maxRound) - m.env.Monotonic()
	switch {
	case m.stopped || d.err != nil:
	case wait > 0:
		m.checkRoundAfter(d, wait)
	case !hasSpace:
		m.checkRoundAfter(d, roundPause)
	default:
		d.late.timer = nil
		return true
	}
	return false
}

// writeOutdated rewrites the files that checkpointLater has marked, unless another write has come first.
func (m *Manager) writeOutdated(d *directory) error {
	for _, f := range offsetFiles {
		if !m.isOutdated(d, f.name) {
			continue
		}
		if err := f.write(m, d); err != nil {
			return err
		}
	}
	return nil
}

// isOutdated waits for a write in progress, so that a shutdown does not end before it.
func (m *Manager) isOutdated(d *directory, name string) bool {
	d.checkpointMu.Lock()
	defer d.checkpointMu.Unlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	return d.late.outdated[name]
}
