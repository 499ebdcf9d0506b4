package journal

import (
	"errors"
	"time"
)

// This file frees the half of the previous lap, by fsyncing the segments that have entries in it. All
// at once, those fsyncs would fill the disk's queue and delay the commits. They therefore keep pace
// with the present lap, and end when that is half full, or has had half of its time.

// freeing is the state of that work. Journal.mu guards it.
type freeing struct {
	links     []*Link // those of the previous lap that are not fsynced yet
	postponed int     // how many of the links may still wait
	running   bool    // a job is fsyncing the others
}

const (
	// syncThreads is how many segments are fsynced at once. While the freeing keeps pace, only a few are due at a time.
	syncThreads = 32
	freeingTime = maxLapAge / 2
	// fullReportTime is how long OnFull's report lasts after a commit has found the journal full.
	fullReportTime = time.Minute
)

// beginFreeing takes the links of the lap that has just ended with a length. The lap before it is free.
func (j *Journal) beginFreeing(links []*Link, length int64) {
	j.previousLinks = len(links)
	if len(links) == 0 {
		return
	}
	j.previous.Store(length)
	j.mu.Lock()
	defer j.mu.Unlock()
	j.freeing = freeing{links: links, postponed: len(links)}
}

// paceFreeing starts the fsyncs that are due. It expects the present lap to have as many segments as the previous one.
func (j *Journal) paceFreeing() {
	h, length := j.half(j.lap), j.lapBytes(j.previousLinks)
	if j.isCramped {
		length = min(length, h.filled)
	}
	links := int64(j.previousLinks)
	byBytes := links * max(0, length-2*h.used) / length
	byTime := links - links*min(j.lapAge(), freeingTime).Milliseconds()/freeingTime.Milliseconds()
	j.postponeFreeing(int(min(byBytes, byTime)))
}

// postponeFreeing starts the fsyncs of all but so many segments.
func (j *Journal) postponeFreeing(links int) {
	j.mu.Lock()
	defer j.mu.Unlock()
	f := &j.freeing
	f.postponed = min(f.postponed, links)
	if !f.running && len(f.links) > f.postponed {
		f.running = true
		j.env.Go("free-journal", j.free)
	}
}

// free fsyncs the segments that are due. After an error the half is never freed.
func (j *Journal) free() {
	j.mu.Lock()
	defer j.mu.Unlock()
	f := &j.freeing
	for len(f.links) > f.postponed {
		due := f.links[:len(f.links)-f.postponed]
		if err := j.unlocked(func() error { return j.syncSegments(due) }); err != nil {
			j.fail(err)
			return
		}
		f.links = f.links[len(due):]
	}
	f.running = false
	if len(f.links) == 0 {
		j.previous.Store(0)
	}
}

func (j *Journal) syncSegments(links []*Link) error {
	errs := make([]error, len(links))
	j.env.Each("sync-journaled", syncThreads, len(links), func(i int) { errs[i] = links[i].sync() })
	return errors.Join(errs...)
}

// overflow makes a group durable for which neither half has room. Until the other half is free, the journal accepts no
// further entries, so the logs fsync their own segments side by side, as they do without a journal.
func (j *Journal) overflow(g *group) error {
	j.opts.Stats.Overflows.Add(1)
	j.hasOverflowed.Store(true)
	j.wasFullAt = j.env.Monotonic()
	if !j.isFullReported {
		j.isFullReported = true
		j.opts.OnFull(j.whyFull())
	}
	return j.syncSegments(g.links)
}

func (j *Journal) whyFull() string {
	if j.isCramped {
		return "the disk lacks the space for it to grow"
	}
	return "the segments' fsyncs do not keep up with it at its full size"
}

func (j *Journal) endFullReport() {
	if j.isFullReported && j.previous.Load() == 0 && j.env.Monotonic()-j.wasFullAt >= fullReportTime {
		j.isFullReported = false
		j.opts.OnFull("")
	}
}
