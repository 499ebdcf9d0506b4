package journal

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/uuid"
)

// Report describes the journal that a directory holds.
type Report struct {
	// Problem says why the journal may have lost entries or cannot be used, or is empty. A torn last
	// frame is no problem, because its fsync never returned.
	Problem string
	// Entries counts the entries that the journal still needed. Replayed counts those among them that
	// a marker refers to, Bytes their data, and Logs their logs.
	Entries, Replayed, Bytes int64
	Logs                     int
	// Synced has the sorted paths of the segments that Replay has fsynced.
	Synced []string
}

// reader reads a journal that no process is writing.
type reader struct {
	file env.File
	header
	buf []byte
	// laps lists the laps that are still needed, oldest first.
	laps []uint64
	Report
}

// openReader reads a journal once, to find its last laps and any damage in them. The reader has no
// laps if the journal is missing or unusable.
func openReader(fsys env.FS, dir string, directoryID uuid.UUID) (*reader, error) {
	f, err := fsys.Open(filepath.Join(dir, layout.JournalFile), os.O_RDONLY, 0)
	if errors.Is(err, fs.ErrNotExist) {
		return &reader{}, nil
	}
	if err != nil {
		return nil, fmt.Errorf("open the journal: %w", err)
	}
	r := &reader{file: f}
	if err := r.survey(directoryID); err != nil {
		return nil, errors.Join(fmt.Errorf("read the journal: %w", err), f.Close())
	}
	return r, nil
}

func (r *reader) close() {
	if r.file != nil {
		_ = r.file.Close() // it was only read
	}
}

// lapExtent describes the highest lap in one half.
type lapExtent struct {
	lap      uint64
	intact   int64 // the length of the frames that follow each other from the start of the half
	end      int64 // where the last frame ends
	previous int64 // from the last frame
}

func (r *reader) survey(directoryID uuid.UUID) error {
	size, err := r.file.Size()
	if err != nil {
		return err
	}
	b := make([]byte, min(size, headerFieldBytes))
	if _, err := r.file.ReadAt(b, 0); err != nil && !errors.Is(err, io.EOF) {
		return err
	}
	if r.header, r.Problem = parseHeader(b); r.Problem != "" {
		return nil
	}
	if r.directory != directoryID {
		r.Problem = fmt.Sprintf("it belongs to the directory with the id %s, not %s", r.directory, directoryID)
		return nil
	}
	if size < r.fileBytes() {
		r.Problem = fmt.Sprintf("it has %d of its %d bytes", size, r.fileBytes())
	}
	r.buf = make([]byte, min(2*maxFrameBytes, r.halfBytes))
	last, err1 := r.surveyHalf(1)
	before, err2 := r.surveyHalf(2)
	if last.lap < before.lap {
		last, before = before, last
	}
	if last.previous > 0 {
		if before.lap != last.lap-1 {
			before = lapExtent{}
		}
		r.need(last.lap-1, before.intact, last.previous)
	}
	if last.lap > 0 {
		r.need(last.lap, last.intact, last.end)
	}
	return errors.Join(err1, err2)
}

// need notes a lap that replay needs, of which the first durable bytes were fsynced.
func (r *reader) need(lap uint64, intact, durable int64) {
	r.laps = append(r.laps, lap)
	if intact < durable && r.Problem == "" {
		r.Problem = fmt.Sprintf("it is damaged at position %d, and has later entries", r.start(lap)+intact)
	}
}

// surveyHalf describes the half that holds the given lap.
func (r *reader) surveyHalf(lap uint64) (x lapExtent, err error) {
	err = r.scan(lap, func(f frame, from, to int64) error {
		if f.lap > x.lap {
			x = lapExtent{lap: f.lap}
		}
		if f.lap == x.lap {
			if from == x.intact {
				x.intact = to
			}
			x.end, x.previous = to, f.previous
		}
		return nil
	})
	return x, err
}

// scan calls fn for every valid frame in the half of the given lap, with the frame's place in the
// half. It includes frames of earlier laps, and goes on behind invalid bytes. It skips only the holes of
// the file, which have no bytes.
func (r *reader) scan(lap uint64, fn func(f frame, from, to int64) error) error {
	var window []byte // the bytes from position on
	for position := int64(0); position < r.halfBytes; {
		if int64(len(window)) < min(maxFrameBytes, r.halfBytes-position) {
			hole := (r.file.NextData(r.start(lap)+position) - r.start(lap) - position) &^ (sectorBytes - 1)
			if hole > 0 {
				window, position = nil, position+hole
				continue
			}
			var err error
			if window, err = r.refill(window, r.start(lap)+position, r.halfBytes-position); err != nil {
				return err
			}
		}
		f, n := parseFrame(window, r.id)
		if n == 0 {
			n = sectorBytes
		} else if err := fn(f, position, position+int64(n)); err != nil {
			return err
		}
		window, position = window[n:], position+int64(n)
	}
	return nil
}

// refill extends a window that starts at a position of the file, to at most limit bytes.
func (r *reader) refill(window []byte, position, limit int64) ([]byte, error) {
	kept := copy(r.buf, window)
	window = r.buf[:min(int64(len(r.buf)), limit)]
	n, err := r.file.ReadAt(window[kept:], position+int64(kept))
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	clear(window[kept+n:]) // the file has been cut short
	return window, nil
}

// each calls fn for the entries of the laps that are still needed, in the order in which they were
// added. The entry's data is valid only during the call.
func (r *reader) each(fn func(entry) error) error {
	for _, lap := range r.laps {
		err := r.scan(lap, func(f frame, from, _ int64) error {
			for rest := f.entries; f.lap == lap && len(rest) > 0; {
				e, after, ok := nextEntry(rest)
				if !ok {
					r.Problem = fmt.Sprintf("its frame at position %d has a malformed entry", r.start(lap)+from)
					return nil
				}
				r.Entries++
				if err := fn(e); err != nil {
					return err
				}
				rest = after
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}
