package cleaner

import (
	"time"

	"github.com/ottla-io/ottla/internal/storage"
)

// A pass may write into the disk's reserve, because it frees space only when it ends. If it fails there, it has kept
// producers out for nothing, and a pass over the next log would do so again. So the cleaner rests after such a failure,
// except for the logs that are sure to fit, as on another disk. The rest covers all directories, which may share a disk.
//
// Where producers are kept out anyway, only a pass can let them in again. A log there waits only after its own failures.

const (
	// firstRest is how long a log waits after the last such failure. Each failure of its own doubles that.
	firstRest        = 15 * time.Second
	maxRestDoublings = 4
)

// fullDisks holds the passes that have failed for lack of space. Cleaner.mu guards it.
type fullDisks struct {
	failedAt *time.Duration // the monotonic time of the last one, or nil
	failures map[*storage.Log]ownFailures
}

// ownFailures are those of one log since its last complete pass.
type ownFailures struct {
	count  int
	lastAt *time.Duration // nil without any
}

// noteFullDisk runs after the failed pass has removed its segment.
func (c *Cleaner) noteFullDisk(l *storage.Log) {
	l.Volume().NoteFreed()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.fullDisks.failedAt = new(c.env.Monotonic())
	c.fullDisks.failures[l] = ownFailures{c.fullDisks.failures[l].count + 1, c.fullDisks.failedAt}
}

func (c *Cleaner) failuresOf(l *storage.Log) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.fullDisks.failures[l].count
}

func (c *Cleaner) mustRest(next candidate) bool {
	c.mu.Lock()
	failedAt, own := c.fullDisks.failedAt, c.fullDisks.failures[next.log]
	c.mu.Unlock()
	rest := firstRest << min(next.failures, maxRestDoublings)
	isRecent := func(at *time.Duration) bool { return at != nil && c.env.Monotonic()-*at < rest }
	return isRecent(failedAt) && (isRecent(own.lastAt) || next.log.Volume().HasRoomFor(0)) && !next.log.Volume().HasRoomToCompact(next.bytes())
}
