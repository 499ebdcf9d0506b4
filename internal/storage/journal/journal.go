package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/structures/latency"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Options describes a new journal.
type Options struct {
	Dir         string
	DirectoryID uuid.UUID
	Bytes       int64 // the size of the file, from MinBytes to MaxBytes
	// FlushTimes records the duration of the journal's fsyncs, and Stats counts its work.
	FlushTimes *latency.Histogram
	Stats      *Stats
	// OnFailure is called once, with the disk error that has failed the journal. It must not block.
	OnFailure func(error)
}

// Stats counts what the journals of a node have done.
type Stats struct {
	Entries, Syncs, Bytes atomic.Int64
	// Overflows counts the groups of entries that found the journal full.
	Overflows atomic.Int64
}

// Journal is an open journal. It is safe for concurrent use.
//
// It is a group commit without a goroutine of its own. A caller of Wait that finds no commit in
// progress writes and fsyncs all pending entries, and the entries that arrive meanwhile form the next
// group.
type Journal struct {
	env  env.Env
	opts Options
	file env.File
	header
	frameLimit int

	mu         sync.Mutex
	committed  sync.Cond // signalled at the end of each commit
	pending    group     // its ticket is taken + 1
	spare      group     // the buffers of the last commit
	taken      Ticket    // the last group whose commit has begun
	durable    Ticket    // the last group that is durable; taken or taken - 1
	failure    error
	committing bool
	freeing    freeing

	// Only the caller that commits uses these.
	lap   uint64
	used  int64   // the bytes of the lap that are written
	links []*Link // those with entries in the lap
	// previous is the length of the lap before, or 0 once its segments have been fsynced.
	previous atomic.Int64
}

// Ticket identifies a group of entries.
type Ticket uint64

// group holds the entries of one commit.
type group struct {
	frame []byte // starts with room for the frame's header
	links []*Link
}

// Create writes an empty journal, and replaces any that the directory has. It fills the file with
// zeros, so that later fsyncs need not change the file system's metadata.
func Create(e env.Env, o Options) (*Journal, error) {
	j := &Journal{env: e, opts: o, lap: 1}
	j.header = header{directory: o.DirectoryID, id: e.Rand().Uint64(), halfBytes: (o.Bytes - headerBytes) / 2 &^ (sectorBytes - 1)}
	j.frameLimit = int(min(maxFrameBytes, j.halfBytes/2))
	j.committed.L = &j.mu
	j.pending.frame, j.spare.frame = make([]byte, frameHeaderBytes), make([]byte, frameHeaderBytes)
	path := filepath.Join(o.Dir, layout.JournalFile)
	var err error
	if j.file, err = e.FS().Open(path+".tmp", os.O_CREATE|os.O_TRUNC|os.O_RDWR, 0o644); err != nil {
		return nil, fmt.Errorf("create the journal: %w", err)
	}
	if err = errors.Join(j.format(), j.file.Close()); err == nil {
		err = e.FS().Rename(path+".tmp", path)
	}
	if err == nil {
		err = e.FS().SyncDir(o.Dir)
	}
	if err == nil {
		j.file, err = e.FS().Open(path, os.O_RDWR, 0) // so that errors have its final name
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("create the journal: %w", err), Remove(e.FS(), o.Dir))
	}
	return j, nil
}

// formatChunkBytes is the size of the writes that fill a new journal. After writes of 1 MiB, each later
// commit takes about a sixth more CPU time on ext4.
const formatChunkBytes = 4096

func (j *Journal) format() error {
	zeros := make([]byte, formatChunkBytes)
	for at := int64(0); at < j.fileBytes(); at += int64(len(zeros)) {
		if _, err := j.file.WriteAt(zeros[:min(int64(len(zeros)), j.fileBytes()-at)], at); err != nil {
			return err
		}
	}
	if _, err := j.file.WriteAt(j.encode(), 0); err != nil {
		return err
	}
	return j.file.Sync()
}

// Remove removes a directory's journal, and one whose creation was interrupted. The caller must
// fsync the directory before it changes a log.
func Remove(fsys env.FS, dir string) error {
	for _, name := range []string{layout.JournalFile, layout.JournalFile + ".tmp"} {
		if err := fsys.Remove(filepath.Join(dir, name)); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return fmt.Errorf("remove the journal: %w", err)
		}
	}
	return nil
}

// Close closes the file, and leaves it for the next start to replay. A nil Journal has none.
func (j *Journal) Close() error {
	if j == nil {
		return nil
	}
	j.mu.Lock()
	defer j.mu.Unlock()
	if j.failure == nil {
		j.failure = fmt.Errorf("journal of %s: %w", j.opts.Dir, fs.ErrClosed)
	}
	for j.committing {
		j.committed.Wait()
	}
	if err := j.file.Close(); !errors.Is(err, fs.ErrClosed) {
		return err
	}
	return nil
}

// Accepts reports whether n bytes are few enough for an entry. For more, an fsync of their segment is
// cheaper than a second copy.
func (j *Journal) Accepts(n int64) bool {
	return n <= int64(min(maxEntryBytes, j.frameLimit-frameHeaderBytes-entryHeaderBytes))
}

// Add copies data, which the link's segment has at position, into the next group. Everything before
// that position must be durable or added already, and Accepts must be true for data. Add waits only if
// the group is full.
func (j *Journal) Add(l *Link, position int64, data []byte) (Ticket, error) {
	j.mu.Lock()
	defer j.mu.Unlock()
	for j.failure == nil && len(j.pending.frame)+entryHeaderBytes+len(data) > j.frameLimit {
		j.advance()
	}
	if j.failure != nil {
		return 0, j.failure
	}
	j.pending.frame = appendEntry(j.pending.frame, entry{l.token, position, data})
	if l.ticket != j.taken+1 {
		l.ticket, j.pending.links = j.taken+1, append(j.pending.links, l)
	}
	j.opts.Stats.Entries.Add(1)
	return l.ticket, nil
}

// Wait returns once the ticket's group and all earlier ones are durable. An error fails the journal
// permanently.
func (j *Journal) Wait(t Ticket) error {
	j.mu.Lock()
	defer j.mu.Unlock()
	for j.durable < t {
		if j.failure != nil {
			return j.failure
		}
		j.advance()
	}
	return nil
}

// advance commits the pending group, or waits for the commit in progress. mu is held, and released
// meanwhile.
func (j *Journal) advance() {
	if j.committing {
		j.committed.Wait()
		return
	}
	j.committing = true
	g := j.pending
	j.pending = j.spare
	j.taken++
	err := j.unlocked(func() error { return j.commit(&g) })
	clear(g.links)
	j.spare, j.committing = group{g.frame[:frameHeaderBytes], g.links[:0]}, false
	if err == nil {
		j.durable = j.taken
	}
	j.fail(err)
	j.committed.Broadcast()
}

// unlocked runs fn without mu. It takes mu again even if the simulator ends the node within fn.
func (j *Journal) unlocked(fn func() error) error {
	j.mu.Unlock()
	defer j.mu.Lock()
	return fn()
}

// fail fails the journal if err is not nil. After a failed fsync the kernel may have dropped the
// data, so a retry would prove nothing. mu is held.
func (j *Journal) fail(err error) {
	if err != nil && j.failure == nil {
		j.failure = fmt.Errorf("journal of %s: %w", j.opts.Dir, err)
		j.opts.OnFailure(j.failure)
	}
}

// commit makes a group durable. Each lap keeps a sector for its closing frame.
func (j *Journal) commit(g *group) error {
	if j.used+int64(padded(len(g.frame)))+sectorBytes > j.halfBytes {
		if j.previous.Load() != 0 { // the other half is still needed
			j.opts.Stats.Overflows.Add(1)
			j.paceFreeing(j.halfBytes)
			return j.syncSegments(g.links, overflowThreads)
		}
		if err := j.nextLap(); err != nil {
			return err
		}
	}
	for _, l := range g.links {
		if l.lap != j.lap {
			l.lap, j.links = j.lap, append(j.links, l)
		}
	}
	g.frame = sealFrame(g.frame, j.id, j.lap, j.previous.Load())
	if err := j.write(g.frame); err != nil {
		return err
	}
	j.paceFreeing(j.used)
	return nil
}

// write appends a frame to the lap, and fsyncs it. Only one frame at a time is unsynced, so a frame
// proves that all before it were durable.
func (j *Journal) write(frame []byte) error {
	began := j.env.Monotonic()
	if _, err := j.file.WriteAt(frame, j.start(j.lap)+j.used); err != nil {
		return err
	}
	j.used += int64(len(frame))
	err := j.file.Sync()
	j.opts.FlushTimes.Observe(j.env.Monotonic() - began)
	j.opts.Stats.Syncs.Add(1)
	j.opts.Stats.Bytes.Add(int64(len(frame)))
	return err
}

// nextLap moves on to the other half. The closing frame first records that the other half is free, so
// that replay does not take its overwritten frames for damage.
func (j *Journal) nextLap() error {
	if err := j.write(sealFrame(make([]byte, frameHeaderBytes), j.id, j.lap, 0)); err != nil {
		return err
	}
	j.previous.Store(j.used)
	j.beginFreeing(j.links)
	j.lap, j.used, j.links = j.lap+1, 0, nil
	return nil
}
