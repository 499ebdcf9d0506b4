package journal

import "errors"

// This file frees the half of the previous lap, by fsyncing the segments that have entries in it. All
// at once, those fsyncs would fill the disk's queue and delay the commits. They therefore keep pace
// with the present lap, and end when that is half full.

// freeing is the state of that work. Journal.mu guards it.
type freeing struct {
	links     []*Link // those of the previous lap that are not fsynced yet
	total     int     // how many that lap had
	postponed int     // how many of the links may still wait
	running   bool    // a job is fsyncing the others
}

// How many segments are fsynced at once: few in the background, where commits compete for the disk,
// and more while callers wait.
const freeThreads, overflowThreads = 2, 16

// beginFreeing takes the links of the lap that has just ended. The lap before it is free.
func (j *Journal) beginFreeing(links []*Link) {
	j.mu.Lock()
	defer j.mu.Unlock()
	j.freeing = freeing{links: links, total: len(links), postponed: len(links)}
}

// paceFreeing starts the fsyncs that are due once the present lap has used so many bytes.
func (j *Journal) paceFreeing(used int64) {
	j.mu.Lock()
	defer j.mu.Unlock()
	f := &j.freeing
	f.postponed = int(int64(f.total) * max(0, j.halfBytes-2*used) / j.halfBytes)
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
		if err := j.unlocked(func() error { return j.syncSegments(due, freeThreads) }); err != nil {
			j.fail(err)
			return
		}
		f.links = f.links[len(due):]
	}
	if f.running = false; len(f.links) == 0 {
		j.previous.Store(0)
	}
}

func (j *Journal) syncSegments(links []*Link, threads int) error {
	errs := make([]error, len(links))
	j.env.Each("sync-journaled", threads, len(links), func(i int) { errs[i] = links[i].sync() })
	return errors.Join(errs...)
}
