package coordhost

import (
	"errors"
	"sync"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/replica"
)

// One queue serves all partitions of a share group. If it read from the disk, a backlog in one partition
// would stop the others. So a job first brings such records into the page cache.

const (
	// prefetchBytes is the least that one check of the page cache, or one job, covers.
	prefetchBytes = 1 << 20
	prefetchChunk = 64 << 10
)

// prefetch is what a shareLog knows about the page cache.
type prefetch struct {
	mu        sync.Mutex
	from, to  int64 // the offsets that were cached at the last check
	isRunning bool
	notify    func(highWatermark int64) // nil unless the log is watched
}

// OnHighWatermark also calls fn at the end of a prefetch.
func (l *shareLog) OnHighWatermark(fn func(int64)) (remove func()) {
	l.setNotify(fn)
	removeListener := l.CoordinatorLog.OnHighWatermark(fn)
	return func() {
		l.setNotify(nil)
		removeListener()
	}
}

func (l *shareLog) setNotify(fn func(int64)) {
	l.prefetch.mu.Lock()
	defer l.prefetch.mu.Unlock()
	l.prefetch.notify = fn
}

// Prefetch implements sharepartition.Log.
func (l *shareLog) Prefetch(offset int64, maxBytes int) (isReady bool) {
	p, log := &l.prefetch, l.partition.Log()
	p.mu.Lock()
	isKnown, isRunning := p.from <= offset && offset < p.to, p.isRunning
	p.mu.Unlock()
	switch {
	case isKnown || log == nil || offset >= log.HighWatermark():
		return true
	case isRunning:
		return false
	}
	maxBytes = max(maxBytes, prefetchBytes)
	s, err := log.ReadForConsumer(env.ConsumerReadIfCached, offset, maxBytes, true, log.HighWatermark())
	s.Release()
	isReady = !errors.Is(err, env.ErrDiskBusy) // Read reports any other error
	p.mu.Lock()
	defer p.mu.Unlock()
	if isReady {
		p.from, p.to = offset, s.Next
		return true
	}
	p.isRunning = true
	l.env.Go("prefetch for a share group", func() { l.readIntoCache(log, offset, maxBytes) })
	return false
}

// readIntoCache ignores errors, which the Read that follows repeats.
func (l *shareLog) readIntoCache(log replica.Log, offset int64, maxBytes int) {
	s, _ := log.ReadForConsumer(env.ConsumerRead, offset, maxBytes, true, log.HighWatermark())
	buf := env.NewBuffer(prefetchChunk)
	var err error
	for done := 0; s.File != nil && done < s.Len && err == nil; done += prefetchChunk {
		_, err = s.File.ReadAt(buf.B[:min(s.Len-done, prefetchChunk)], s.Pos+int64(done))
	}
	buf.Release()
	s.Release()
	p := &l.prefetch
	p.mu.Lock()
	p.from, p.to = offset, max(s.Next, offset+1)
	p.isRunning = false
	notify := p.notify
	p.mu.Unlock()
	if notify != nil {
		notify(log.HighWatermark())
	}
}
