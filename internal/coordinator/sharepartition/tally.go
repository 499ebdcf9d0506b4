package sharepartition

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/coordinator/share"
)

// This file counts what becomes of a share-partition's records. The counts outlive the share-partition, which is dropped
// whenever no member reads it.

const (
	// tallyRetention is how long the counts of a closed share-partition, and those of expired records, are kept.
	tallyRetention = 24 * time.Hour
	// maxClosedTallies bounds the former.
	maxClosedTallies = 20_000
	// startGrace is the time without members after which a share-partition's Still starts anew.
	startGrace = time.Minute
	// logInterval limits how often a share-partition logs that it has lost or given up records.
	logInterval = time.Minute
)

// Counts is what a broker has seen of a share-partition since it began to lead it.
type Counts struct {
	Key              share.Key
	Retries, Letters int64
	// Expired counts the offsets that the log lost before the group had finished them. The last was noticed ExpiredAgo.
	Expired    int64
	ExpiredAgo time.Duration
	// Still is the time since a record was last finished.
	Still time.Duration
}

type tally struct {
	mu                              sync.Mutex
	retries, letters, expired       int64
	stateEpoch                      int32
	isOpen                          bool
	closedAt, finishedAt, expiredAt time.Duration
	nextLetterLog, nextExpiryLog    time.Duration
}

type tallies struct {
	mu        sync.Mutex
	byKey     map[share.Key]*tally
	sweepSize int // at which the next sweep is due
}

// open returns the tally of a share-partition whose state has been read.
func (all *tallies) open(key share.Key, stateEpoch int32, now time.Duration) *tally {
	all.mu.Lock()
	defer all.mu.Unlock()
	if len(all.byKey) >= all.sweepSize {
		all.sweep(now)
	}
	t := all.byKey[key]
	if t == nil {
		t = &tally{finishedAt: now, closedAt: now}
		all.byKey[key] = t
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if now-t.closedAt >= startGrace {
		t.finishedAt = now
	}
	if t.stateEpoch != stateEpoch { // an administrator has reset the group
		t.expired = 0
	}
	t.stateEpoch = stateEpoch
	t.isOpen = true
	return t
}

func (all *tallies) sweep(now time.Duration) {
	if all.byKey == nil {
		all.byKey = map[share.Key]*tally{}
	}
	isFull := len(all.byKey) >= maxClosedTallies
	maps.DeleteFunc(all.byKey, func(_ share.Key, t *tally) bool {
		t.mu.Lock()
		defer t.mu.Unlock()
		return !t.isOpen && (isFull || now-t.closedAt >= tallyRetention)
	})
	all.sweepSize = len(all.byKey) + maxClosedTallies/10
}

// change runs fn under the tally's lock. A share-partition has no tally before its state is read.
func (t *tally) change(fn func()) {
	if t != nil {
		t.mu.Lock()
		defer t.mu.Unlock()
		fn()
	}
}

// Counts returns those of the share-partitions that are open or were so within a day, sorted. Any goroutine may call it.
func (m *Manager) Counts() (list []Counts) {
	all, now := &m.tallies, m.env.Monotonic()
	all.mu.Lock()
	all.sweep(now)
	for key, t := range all.byKey {
		t.change(func() {
			c := Counts{Key: key, Retries: t.retries, Letters: t.letters, Still: now - t.finishedAt}
			if t.expired > 0 && now-t.expiredAt < tallyRetention {
				c.Expired = t.expired
				c.ExpiredAgo = now - t.expiredAt
			}
			list = append(list, c)
		})
	}
	all.mu.Unlock()
	slices.SortFunc(list, func(a, b Counts) int { return a.Key.Compare(b.Key) })
	return list
}

func (p *partition) closeTally() {
	p.tally.change(func() {
		p.tally.isOpen = false
		p.tally.closedAt = p.lane.env.Monotonic()
	})
}

func (p *partition) countFinish() {
	p.tally.change(func() { p.tally.finishedAt = p.lane.env.Monotonic() })
}

func (p *partition) countRetries(records int64) {
	p.tally.change(func() { p.tally.retries += records })
}

// isDue reports whether a rate-limited line is to be logged now, and if so postpones the next.
func isDue(next *time.Duration, now time.Duration) bool {
	if now < *next {
		return false
	}
	*next = now + logInterval
	return true
}

func (p *partition) countLetters(records, firstOffset int64, topic string) {
	if records == 0 {
		return
	}
	p.lane.outages.written.Add(records)
	t, now := p.tally, p.lane.env.Monotonic()
	var mustLog bool
	t.change(func() {
		t.letters += records
		t.finishedAt = now
		mustLog = isDue(&t.nextLetterLog, now)
	})
	if mustLog {
		p.logger().Warn("A share group has given up records; ottla share-groups --dropped prints them", "firstOffset", firstOffset, "deadLetterTopic", topic)
	}
}

// skipExpired archives the records below the log start offset that nobody holds.
func (p *partition) skipExpired() {
	logStart := p.log.StartOffset()
	expired := max(logStart-p.end, 0)
	for s := range p.between(p.start, min(logStart, p.end)) {
		if s.state == available {
			expired += s.size()
		}
	}
	p.skip(p.start, logStart)
	if expired == 0 {
		return
	}
	t, now := p.tally, p.lane.env.Monotonic()
	var mustLog bool
	t.change(func() {
		if now-t.expiredAt >= tallyRetention {
			t.expired = 0
		}
		t.expired += expired
		t.expiredAt = now
		mustLog = isDue(&t.nextExpiryLog, now)
	})
	if mustLog {
		p.logger().Warn("Records were deleted before a share group had finished them; add members, or raise the topic's retention",
			"offsets", expired, "logStartOffset", logStart)
	}
}
