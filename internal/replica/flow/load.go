package flow

import (
	"math"

	"github.com/ottla-io/ottla/internal/protocol"
)

// Class says which limits apply to a partition, besides those of the whole stream.
type Class struct {
	IsCopy bool // the follower is outside the ISR
	Flags  protocol.StreamFlags
}

// IsLimited reports whether the partition can have to wait while the window is open.
func (c Class) IsLimited() bool { return c.IsCopy || c.IsThrottled() }

// IsThrottled reports whether one of the follower's throttles applies.
func (c Class) IsThrottled() bool { return c.Flags&^protocol.Seek != 0 }

func (c Class) isThrottledBy(throttle int) bool { return c.Flags&protocol.ThrottledBy(throttle) != 0 }

// Load counts the record bytes of one or more pushes.
type Load struct {
	total     int64
	copied    int64 // of partitions whose follower is outside the ISR
	throttled [protocol.StreamThrottles]int64
	// The leader's appends, by whether their producer waits for the followers.
	awaited, unawaited int64
}

// Count adds the bytes that were read for one partition.
func (l *Load) Count(bytes int, class Class) {
	l.total += int64(bytes)
	if class.IsCopy {
		l.copied += int64(bytes)
	}
	for i := range l.throttled {
		if class.isThrottledBy(i) {
			l.throttled[i] += int64(bytes)
		}
	}
}

// HasRecords reports whether any bytes were counted.
func (l Load) HasRecords() bool { return l.total > 0 }

// IsFull reports whether a push with this load gives no further partition its turn.
func (l Load) IsFull() bool { return l.total >= fullPushBytes }

// IsMostlyCopied reports whether the copies have more than half of the bytes.
func (l Load) IsMostlyCopied() bool { return 2*l.copied > l.total }

// add adds other to l, or subtracts it if sign is -1.
func (l *Load) add(other Load, sign int64) {
	l.total += sign * other.total
	l.copied += sign * other.copied
	l.awaited += sign * other.awaited
	l.unawaited += sign * other.unawaited
	for i := range l.throttled {
		l.throttled[i] += sign * other.throttled[i]
	}
}

// Limits say what one push may carry.
type Limits struct {
	copied    int64
	throttled [protocol.StreamThrottles]int64
}

// Allowance returns how many bytes of a class fit into a push that has the given load already.
func (l Limits) Allowance(class Class, used Load) int64 {
	bytes := int64(math.MaxInt32)
	if class.IsCopy {
		bytes = min(bytes, l.copied-used.copied)
	}
	for i := range l.throttled {
		if class.isThrottledBy(i) {
			bytes = min(bytes, l.throttled[i]-used.throttled[i])
		}
	}
	return max(bytes, 0)
}
