package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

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
	// FixedBytes is how much of the file has disk blocks from the start. The journal takes the rest only if HasRoomFor,
	// which may block, reports that the disk has so many bytes to spare.
	FixedBytes int64
	HasRoomFor func(bytes int64) bool
	// FlushTimes records the duration of the journal's fsyncs, and Stats counts its work.
	FlushTimes *latency.Histogram
	Stats      *Stats
	// OnFailure is called once, with the disk error that has failed the journal. It must not block.
	OnFailure func(error)
	// OnFull is called with the cause when the journal overflows, and with "" once it has not for a while.
	OnFull func(cause string)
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
	fixedBytes int64 // of each half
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
	// timer is set from when tend is planned until it runs. While isUpkeepWaiting, no commit begins.
	timer           env.Timer
	timerAt         time.Duration
	isUpkeepWaiting bool

	// Only the caller that commits uses these.
	lap           uint64
	halves        [2]half
	links         []*Link // those with entries in the lap
	previousLinks int     // how many the lap before had
	isCramped     bool    // the disk had no space when a half last tried to grow
	upkeep

	hasOverflowed atomic.Bool // in this lap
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

// Create writes an empty journal, and replaces any that the directory has. It fills the fixed part
// of each half with zeros.
func Create(e env.Env, o Options) (*Journal, error) {
	j := &Journal{env: e, opts: o, lap: 1}
	j.header = header{directory: o.DirectoryID, id: e.Rand().Uint64(), halfBytes: (o.Bytes - headerBytes) / 2 &^ (sectorBytes - 1)}
	j.fixedBytes = min(j.halfBytes, o.FixedBytes/2)
	j.halves = [2]half{{start: j.start(1), filled: j.fixedBytes}, {start: j.start(2), filled: j.fixedBytes}}
	j.frameLimit = int(min(maxFrameBytes, j.fixedBytes/2))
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

func (j *Journal) format() error {
	if err := j.file.Truncate(j.fileBytes()); err != nil {
		return err
	}
	for _, h := range j.halves {
		if err := writeZeros(j.file, h.start, h.start+h.filled); err != nil {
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
	if j.timer != nil {
		j.timer.Stop()
	}
	for j.committing {
		j.committed.Wait()
	}
	if err := j.file.Close(); !errors.Is(err, fs.ErrClosed) {
		return err
	}
	return nil
}

// Accepts reports whether the journal has room, and n bytes are few enough for an entry. For more, an fsync of
// their segment is cheaper than a second copy.
func (j *Journal) Accepts(n int64) bool {
	isFull := j.hasOverflowed.Load() && j.previous.Load() != 0
	return !isFull && n <= int64(min(maxEntryBytes, j.frameLimit-frameHeaderBytes-entryHeaderBytes))
}

// Add copies data, which the link's segment has at position, into the next group. Everything before
// that position must be durable or added already, and Accepts must have been true for data. Add waits only if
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
	if j.committing || j.isUpkeepWaiting {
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

// commit makes a group durable.
func (j *Journal) commit(g *group) error {
	hasRoom, err := j.makeRoom(int64(padded(len(g.frame))))
	if err != nil {
		return err
	}
	if !hasRoom {
		return j.overflow(g)
	}
	if !j.hasEntries() {
		j.lapBegan = j.env.Monotonic()
		j.planUpkeep(maxLapAge)
	}
	for _, l := range g.links {
		if l.lap != j.lap {
			l.lap, j.links = j.lap, append(j.links, l)
		}
	}
	if g.frame, err = j.write(g.frame, j.previous.Load()); err != nil {
		return err
	}
	h := j.half(j.lap)
	h.stale = max(h.stale, h.used)
	j.paceFreeing()
	return nil
}

// makeRoom ends the lap if a frame does not fit into it, and the other half is free. Otherwise it lets the lap go on as
// far as it can. Each lap keeps a sector for its closing frame.
func (j *Journal) makeRoom(frameBytes int64) (hasRoom bool, err error) {
	end := j.half(j.lap).used + frameBytes + sectorBytes
	isLong := end > j.lapBytes(len(j.links))
	if !isLong || j.previous.Load() != 0 {
		hasRoom, err = j.grow(end)
	}
	if isLong || !hasRoom {
		j.postponeFreeing(0)
	}
	if hasRoom || err != nil || j.previous.Load() != 0 {
		return hasRoom, err
	}
	return true, j.nextLap()
}

// write seals a frame, appends it to the lap, and fsyncs it. Only one frame at a time is unsynced, so a frame
// proves that all before it were durable. It returns the frame's buffer, which may have grown.
func (j *Journal) write(frame []byte, previous int64) ([]byte, error) {
	began, h := j.env.Monotonic(), j.half(j.lap)
	frame = sealFrame(frame, j.id, j.lap, previous)
	end := h.used + int64(len(frame))
	// The kernel reads a page that it has dropped before it changes only a part of it.
	restOfPage := min(-(h.start+end)&(pageBytes-1), h.filled-end)
	frame = append(frame, zeroPage[:restOfPage]...)
	if _, err := j.file.WriteAt(frame, h.start+h.used); err != nil {
		return frame, err
	}
	j.opts.Stats.Bytes.Add(end - h.used)
	h.used = end
	err := j.sync()
	j.opts.FlushTimes.Observe(j.env.Monotonic() - began)
	return frame, err
}

func (j *Journal) sync() error {
	j.hasUnsyncedZeros = false
	j.opts.Stats.Syncs.Add(1)
	return j.file.Sync()
}

// nextLap moves on to the other half. The closing frame first records that the other half is free, so
// that replay does not take its overwritten frames for damage.
func (j *Journal) nextLap() error {
	if _, err := j.write(make([]byte, frameHeaderBytes), 0); err != nil {
		return err
	}
	ended := j.half(j.lap)
	ended.endWipe()
	j.hasOverflowed.Store(false)
	j.beginFreeing(j.links, ended.used)
	j.lap++
	j.half(j.lap).used = 0
	j.links, j.lapBegan = nil, j.env.Monotonic()
	j.planUpkeep(stepInterval)
	return nil
}
