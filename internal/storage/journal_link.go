package storage

import (
	"errors"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/storage/filecache"
	"github.com/ottla-io/ottla/internal/storage/journal"
	"github.com/ottla-io/ottla/internal/storage/segment"
)

// This file lets a log satisfy flush.messages through its directory's journal. Only the active
// segment gets entries, and a link ends before anything but an append or a roll changes its
// segment. docs/design/5-storage.md has the reasons.

// journalState is written under Log.mu.
type journalState struct {
	journal *journal.Journal            // nil if the log fsyncs only its own files
	link    atomic.Pointer[journalLink] // set while the journal may have entries of the active segment
	rolled  atomic.Pointer[journalLink] // the link of a segment that has rolled, until unlinkRolled; never beside link
}

// journalLink is a log's link to the journal.
type journalLink struct {
	*journal.Link
	journal *journal.Journal
	segment *segment.Segment
	// Every byte of the segment below position is durable in the segment, or is in the journal
	// once ticket is durable. end is the offset that follows the last entry. Guarded by Log.mu.
	position, end int64
	ticket        journal.Ticket
	durableEnd    atomic.Int64 // the records below it survive a crash
}

// stagedFlush is a flush whose data the journal has, but may not have fsynced yet. The zero value
// means that the log has to fsync its own files.
type stagedFlush struct {
	link   *journalLink
	ticket journal.Ticket
	end    int64
}

// UseJournal gives the log its directory's journal, which may be nil.
func (l *Log) UseJournal(j *journal.Journal) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.journaling.journal = j
}

// DurableEnd returns the offset below which all records survive a crash, in the segments or in the
// journal.
func (l *Log) DurableEnd() int64 {
	if link := l.journaling.anyLink(); link != nil {
		return max(l.flushing.recoveryPoint.Load(), link.durableEnd.Load())
	}
	return l.flushing.recoveryPoint.Load()
}

// anyLink returns the link that has a marker, or nil. It reads in the order in which a roll moves a link.
func (j *journalState) anyLink() *journalLink {
	if link := j.link.Load(); link != nil {
		return link
	}
	return j.rolled.Load()
}

// maxParallelFlushes is how many logs of one GroupFlushAll fsync their own files at the same time.
const maxParallelFlushes = 32

// GroupFlushAll calls GroupFlush for each log, and passes any error to failed, on the caller's
// goroutine. The logs that use a journal share one fsync, and the others are fsynced side by side.
func GroupFlushAll(e env.Env, logs []*Log, failed func(i int, err error)) {
	var buffer [16]stagedFlush
	staged, own := buffer[:0], []int(nil)
	for i, l := range logs {
		s, err := l.stageIfLinked()
		if staged = append(staged, s); err != nil {
			failed(i, err)
		} else if s.link == nil {
			own = append(own, i)
		}
	}
	errs := make([]error, len(own))
	if len(own) == 1 {
		errs[0] = logs[own[0]].GroupFlush()
	} else if len(own) > 1 {
		e.Each("flush", maxParallelFlushes, len(own), func(k int) { errs[k] = logs[own[k]].GroupFlush() })
	}
	for k, err := range errs {
		if err != nil {
			failed(own[k], err)
		}
	}
	for i, s := range staged {
		if s.link == nil {
			continue
		}
		generation := logs[i].host.stalls.Begin()
		err := logs[i].await(s)
		logs[i].host.stalls.End(generation)
		if err != nil {
			failed(i, err)
		}
	}
}

// stageIfLinked is stage for a log that needs no fsync of its own to use the journal.
func (l *Log) stageIfLinked() (stagedFlush, error) {
	if l.journaling.link.Load() == nil {
		return stagedFlush{}, nil
	}
	defer l.host.stalls.End(l.host.stalls.Begin())
	return l.stage()
}

// stage adds the log's unflushed bytes to the journal, unless there is none or they are too many.
func (l *Log) stage() (stagedFlush, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.health.failure != nil || l.health.closed {
		return stagedFlush{}, l.health.failure
	}
	s, err := l.stageLocked()
	return s, l.failOnError(err)
}

// stageLocked is stage for a caller that holds mu. It reads the bytes back from the page cache, and
// so also covers earlier appends that owed no fsync.
func (l *Log) stageLocked() (stagedFlush, error) {
	if l.journaling.journal != nil && l.journaling.link.Load() == nil {
		if err := l.linkJournal(); err != nil {
			return stagedFlush{}, err
		}
	}
	link, v := l.journaling.link.Load(), &l.views.published
	if link == nil || !l.journaling.journal.Accepts(v.size-link.position) {
		return stagedFlush{}, nil
	}
	if v.size > link.position {
		buf := env.NewBuffer(int(v.size - link.position))
		defer buf.Release()
		err := v.active().Log.Use(func(f *filecache.Handle) error { return segment.ReadAt(f, buf.B, link.position) })
		if _, damaged := errors.AsType[*DamageError](err); damaged {
			return stagedFlush{}, nil // the file was cut short, which readers report
		}
		if err == nil {
			err = link.add(buf.B, v.end)
		}
		if err != nil {
			return stagedFlush{}, err
		}
	}
	return stagedFlush{link, link.ticket, v.end}, nil
}

// stageAppended adds the bytes that an append has just published to the journal, if they owe an fsync
// and are all that is unflushed. That spares the following flush its read. mu is held.
func (l *Log) stageAppended(b []byte) error {
	link, size := l.journaling.link.Load(), int64(len(b))
	if link == nil || link.position+size != l.views.published.size || !l.NeedsFlush() || !link.journal.Accepts(size) {
		return nil
	}
	return link.add(b, l.views.published.end)
}

// add puts the bytes at the link's position into the journal. end is the offset that follows them.
func (link *journalLink) add(b []byte, end int64) error {
	ticket, err := link.journal.Add(link.Link, link.position, b)
	if err == nil {
		link.ticket, link.position, link.end = ticket, link.position+int64(len(b)), end
	}
	return err
}

// await waits until a staged flush is durable.
func (l *Log) await(s stagedFlush) error {
	err := s.wait()
	if err != nil {
		l.mu.Lock()
		defer l.mu.Unlock()
		return l.failOnError(err)
	}
	return nil
}

func (s stagedFlush) wait() error {
	if err := s.link.journal.Wait(s.ticket); err != nil {
		return err
	}
	for {
		if end := s.link.durableEnd.Load(); end >= s.end || s.link.durableEnd.CompareAndSwap(end, s.end) {
			return nil
		}
	}
}

// linkJournal links the active segment to the journal, if its unflushed bytes fit into an entry. It
// first makes the earlier segments, the leader epochs and the directory durable, because an entry
// helps only if everything before it survives too. mu is held.
func (l *Log) linkJournal() error {
	v := l.views.published
	s, position := v.active(), int64(0)
	if recoveryPoint := l.flushing.recoveryPoint.Load(); recoveryPoint > s.Base {
		var found bool
		// After an error the log fsyncs its own files, and readers report the damage.
		if position, _, found, _ = s.Locate(recoveryPoint, v.size); !found {
			return nil
		}
	}
	if position == v.size || !l.journaling.journal.Accepts(v.size-position) {
		return nil
	}
	if err := l.revokeRolled(); err != nil {
		return err
	}
	link, err := l.journaling.journal.Link(l.dir, s.Base, s)
	if err != nil {
		return err
	}
	l.flushing.dirChanges++
	plan := l.planFlush(s.Base)
	plan.dir = "" // it shares the fsync of the epochs' rename
	if err := plan.run(); err != nil {
		return err
	}
	if err := l.epochs.FlushWithDirectory(); err != nil {
		return err
	}
	l.finishFlush(plan)
	l.journaling.link.Store(&journalLink{Link: link, journal: l.journaling.journal, segment: s, position: position})
	return nil
}
