package storage

import "math"

// NeedsFlush reports whether flush.messages asks for a flush.
func (l *Log) NeedsFlush() bool {
	limit := l.cfg.Load().FlushMessages
	return limit < math.MaxInt64 && l.EndOffset()-l.recoveryPoint.Load() >= limit
}

// GroupFlush makes durable what is in the log now. Appends go on meanwhile, and all callers that
// wait behind one fsync share the next.
func (l *Log) GroupFlush() error {
	end := l.EndOffset()
	l.flushMu.Lock()
	defer l.flushMu.Unlock()
	if l.recoveryPoint.Load() >= end {
		return nil
	}
	return l.flushExclusively(math.MaxInt64)
}
