package backup

import (
	"errors"
	"time"

	"github.com/ottla-io/ottla/internal/mirror/source"
)

// A full copy of a compacted partition that takes longer than delete.retention.ms starts over. The next
// one is seldom faster, so the pauses double, or the partition would be uploaded at every checkpoint.
const firstBackoff, longestBackoff = 10 * time.Second, 6 * time.Hour

var errSlowCopy = errors.New("a full copy takes longer than delete.retention.ms; raise that setting")

type backoffKey struct {
	partition source.Partition
	isCurrent bool
}

type backoff struct {
	until, nextPause  time.Duration
	deleteRetentionMs int64 // a change of the setting ends the pause
}

// backOff notes that a copy starts over. The first one does so at once.
func (p *partition) backOff(isCurrent bool) {
	key := backoffKey{p.name, isCurrent}
	pause := p.r.backoffs[key].nextPause
	p.r.backoffs[key] = backoff{
		until: p.r.task.Env.Monotonic() + pause, nextPause: min(max(2*pause, firstBackoff), longestBackoff),
		deleteRetentionMs: p.topic.deleteRetentionMs(),
	}
}

func (p *partition) isBackingOff(isCurrent bool) bool {
	b := p.r.backoffs[backoffKey{p.name, isCurrent}]
	return p.r.task.Env.Monotonic() < b.until && b.deleteRetentionMs == p.topic.deleteRetentionMs()
}
