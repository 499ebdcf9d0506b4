package storage

import (
	"io/fs"
	"sync"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/segment"
)

// The tests of package storage_test drive logs through logdir.Manager and look inside with these.

var ParseSegmentFile = parseSegmentFile

func FinishSwaps(e env.Env, dir string) ([]fs.DirEntry, error) {
	return (&Log{env: e, fsys: e.FS(), logger: e.Logger(), dir: dir}).finishSwaps()
}

func (l *Log) Env() env.Env                   { return l.env }
func (l *Log) Active() *segment.Segment       { return l.view().active() }
func (l *Log) Bounds(i int) (size, end int64) { return l.view().bounds(i) }
func (l *Log) Unsynced() int                  { return len(l.flushing.unsynced) }
func (l *Log) RollAt(base int64) error        { return l.roll(base, 0, l.cfg.Load()) }
func (l *Log) BeingCleaned() bool             { return l.cleaning.rewrite != nil }

func (l *Log) HasCleanedFile() bool {
	_, err := l.fsys.Stat(l.view().segments[0].Path(layout.LogSuffix) + layout.CleanedSuffix)
	return err == nil
}

// BlocksAppends reports whether the append lock is held.
func (l *Log) BlocksAppends() bool { return isHeld(&l.mu) }

// BlocksUnlinks reports whether another removal of *.deleted files would have to wait.
func (l *Log) BlocksUnlinks() bool { return isHeld(&l.removals.unlinkMu) }

func isHeld(mu *sync.Mutex) bool {
	isFree := mu.TryLock()
	if isFree {
		mu.Unlock()
	}
	return !isFree
}
