package journal

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/uuid"
)

const (
	// replayBufferBytes bounds the entries that replay collects, to write each log's in one call.
	replayBufferBytes = 32 << 20
	// replayThreads is how many segments replay fsyncs at once. The disk can batch them.
	replayThreads = 32
)

// Replay writes the entries of a directory's journal back into the segments, and fsyncs those. It
// runs before the logs are loaded, and does not change the journal, so it can be repeated after a
// crash. Of a damaged journal it replays the intact entries. elsewhere lists the markers in other
// directories, to which logs may have been moved. An error is a disk error.
func Replay(e env.Env, dir string, directoryID uuid.UUID, elsewhere ...Marker) (Report, error) {
	p, err := newReplay(e.FS(), dir, directoryID, elsewhere)
	if err != nil {
		return Report{}, err
	}
	defer p.close()
	if err = p.each(p.admitting(p.collect)); err == nil {
		err = p.writeAll()
	}
	if err == nil {
		errs := make([]error, len(p.touched))
		e.Each("sync-replayed", replayThreads, len(errs), func(i int) { errs[i] = p.sync(p.touched[i]) })
		err = errors.Join(errs...)
	}
	if err != nil {
		return p.Report, fmt.Errorf("replay the journal: %w", err)
	}
	for _, t := range p.touched {
		p.Synced = append(p.Synced, t.path)
	}
	slices.Sort(p.Synced)
	return p.Report, nil
}

// Inspect returns what Replay would find in the journal, and changes nothing.
func Inspect(fsys env.FS, dir string, directoryID uuid.UUID) (Report, error) {
	p, err := newReplay(fsys, dir, directoryID, nil)
	if err != nil {
		return Report{}, err
	}
	defer p.close()
	err = p.each(p.admitting(func(*target, entry) error { return nil }))
	return p.Report, err
}

// replay is the state of one Replay or Inspect.
type replay struct {
	*reader
	fsys     env.FS
	targets  map[uint64][]*target // by token; several if someone has copied a log's directory
	touched  []*target            // those with entries, in the order of their first
	buffered int
}

// target is a segment that has a marker.
type target struct {
	path    string
	touched bool
	size    int64 // including the admitted entries; -1 if the file is missing
	// run holds adjacent entries that are not written yet, and position is their place in the file.
	run      []byte
	position int64
}

func newReplay(fsys env.FS, dir string, directoryID uuid.UUID, elsewhere []Marker) (*replay, error) {
	r, err := openReader(fsys, dir, directoryID)
	if err != nil {
		return nil, err
	}
	p := &replay{reader: r, fsys: fsys, targets: map[uint64][]*target{}}
	if len(r.laps) == 0 {
		return p, nil
	}
	markers, err := FindMarkers(fsys, dir)
	if err != nil {
		r.close()
		return nil, err
	}
	for _, m := range append(markers, elsewhere...) {
		if others := p.targets[m.token]; len(others) > 0 {
			p.Problem = fmt.Sprintf("its entries for %s also fit %s, which may be a copy", others[0].path, m.Segment)
		}
		p.targets[m.token] = append(p.targets[m.token], &target{path: m.Segment})
	}
	return p, nil
}

// admitting returns a function that calls apply for each segment that an entry fits. A revoked entry
// has none.
func (p *replay) admitting(apply func(*target, entry) error) func(entry) error {
	return func(e entry) error {
		for _, t := range p.targets[e.token] {
			fits, err := p.admit(t, e)
			if fits {
				err = apply(t, e)
			}
			if err != nil {
				return err
			}
		}
		return nil
	}
}

// admit reports whether an entry continues a segment, and counts it if so.
func (p *replay) admit(t *target, e entry) (fits bool, _ error) {
	if !t.touched {
		switch info, err := p.fsys.Stat(t.path); {
		case errors.Is(err, fs.ErrNotExist):
			t.size = -1
		case err != nil:
			return false, err
		default:
			t.size, p.touched = info.Size(), append(p.touched, t)
			p.Logs++
		}
		t.touched = true
	}
	if e.position > t.size {
		if p.Problem == "" {
			p.Problem = fmt.Sprintf("it continues %s at position %d, but that file is shorter or missing", t.path, e.position)
		}
		return false, nil
	}
	t.size = max(t.size, e.position+int64(len(e.data)))
	p.Replayed++
	p.Bytes += int64(len(e.data))
	return true, nil
}

// collect adds an entry to its segment's run.
func (p *replay) collect(t *target, e entry) error {
	if e.position != t.position+int64(len(t.run)) {
		if err := p.write(t); err != nil {
			return err
		}
		t.position = e.position
	}
	t.run = append(t.run, e.data...)
	if p.buffered += len(e.data); p.buffered >= replayBufferBytes {
		return p.writeAll()
	}
	return nil
}

func (p *replay) writeAll() error {
	for _, t := range p.touched {
		if err := p.write(t); err != nil {
			return err
		}
	}
	return nil
}

// write writes a segment's run, even if the file seems to have it. After a failed fsync, the page
// cache can hold bytes that the disk lacks.
func (p *replay) write(t *target) error {
	if len(t.run) == 0 {
		return nil
	}
	f, err := p.fsys.Open(t.path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(t.run, t.position)
	p.buffered -= len(t.run)
	t.position, t.run = t.position+int64(len(t.run)), nil
	return errors.Join(err, f.Close())
}

func (p *replay) sync(t *target) error {
	f, err := p.fsys.Open(t.path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	return errors.Join(f.Sync(), f.Close())
}
