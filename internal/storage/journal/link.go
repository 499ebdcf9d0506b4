package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// Segment is what the journal needs of a log's active segment.
type Segment interface {
	// SyncBatches makes the segment's bytes durable. Once it has failed, it must always fail.
	SyncBatches() error
}

// Link ties the journal's entries to one segment. Entries name only the link's random token, and an
// empty marker file in the log's directory names the token and the segment. Replay ignores an entry
// whose token no marker has, so removing the marker revokes all entries of the link at once.
type Link struct {
	token   uint64
	files   [2]string // the paths of the marker, and of the file that names the journal's directory
	segment Segment
	revoked atomic.Bool

	ticket Ticket // of its last entry; guarded by Journal.mu
	lap    uint64 // the last that lists the link; used only by the caller that commits
}

// Link creates the marker for the segment with the given base offset in dir. The caller must fsync
// dir before it adds an entry.
func (j *Journal) Link(dir string, base int64, s Segment) (*Link, error) {
	l := &Link{token: j.env.Rand().Uint64(), segment: s}
	l.files = [2]string{filepath.Join(dir, layout.JournalMarker(base, l.token)), filepath.Join(dir, layout.JournalOwner(j.directory))}
	for _, path := range l.files {
		f, err := j.env.FS().Open(path, os.O_CREATE|os.O_WRONLY, 0o644)
		if err == nil {
			err = f.Close()
		}
		if err != nil {
			return nil, fmt.Errorf("create journal marker: %w", err)
		}
	}
	return l, nil
}

// Revoke removes the marker. The segment must hold all of the link's entries durably, and the caller
// must fsync the directory before it changes the segment.
func (l *Link) Revoke(fsys env.FS) error {
	l.revoked.Store(true)
	for _, path := range l.files {
		if err := fsys.Remove(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove journal marker: %w", err)
		}
	}
	return nil
}

// sync makes the link's entries unnecessary. The segment of a revoked link may be closed at any time.
func (l *Link) sync() error {
	if l.revoked.Load() {
		return nil
	}
	if err := l.segment.SyncBatches(); err != nil && !l.revoked.Load() {
		return err
	}
	return nil
}
