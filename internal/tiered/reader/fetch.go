package reader

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/tiered/catalog"
	"github.com/ottla-io/ottla/internal/tiered/objects"
)

// ErrNoSegment says that the metadata names no remote segment for an offset of the log.
var ErrNoSegment = errors.New("no remote segment holds the offset")

// Fetch is a read of records below the start of a log's local segments.
type Fetch struct {
	Partition catalog.PartitionID
	Spans     catalog.Spans
	Offset    int64
	UpTo      int64 // no batch starts at or above it
	// LocalStart is where the local segments start, and with them the local transaction indexes.
	LocalStart    int64
	MaxBytes      int
	MinOne        bool
	ReadCommitted bool
}

// Records is the result of a Fetch. The caller releases Slice.
type Records struct {
	storage.Slice
	Aborted []storage.AbortedTxn
	// AbortedIncomplete says that the local transaction indexes have to be searched too.
	AbortedIncomplete bool
}

type bufferPin struct{ *env.Buffer }

func (p bufferPin) Unpin() { p.Release() }

// Fetch reads from the cache. After ErrPending it calls wake when the Fetch is worth repeating.
func (r *Reader) Fetch(f Fetch, wake func()) (Records, error) {
	a := &attempt{r: r}
	records, err := a.fetch(f)
	err = a.retryDamage(err)
	continues := slices.ContainsFunc(a.pinned, func(e *entry) bool { return e.cache == &r.chunks })
	if a.release(err); errors.Is(err, ErrPending) {
		r.await(f, continues, wake)
	}
	return records, err
}

// await has the cache filled for a Fetch, unless that is under way or the queue is full.
func (r *Reader) await(f Fetch, continues bool, wake func()) {
	at := position{f.Partition, f.Offset}
	if !f.ReadCommitted { // the first batch is enough; the Fetch checks the CRCs of the others
		f.MaxBytes = 0
	}
	j := &job{
		read: func(a *attempt) error {
			records, err := a.fetch(f)
			records.Release()
			return err
		},
		done: func(error) {
			r.mu.Lock()
			r.awaited[at] = false
			r.mu.Unlock()
			wake()
			r.mu.Lock()
			delete(r.awaited, at)
			r.mu.Unlock()
		},
	}
	if !continues {
		j.startBy = r.env.Monotonic() + maxAdmissionWait
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if _, ok := r.awaited[at]; !ok && errors.Is(r.submit(j), ErrPending) {
		r.awaited[at] = true
	}
}

// fetch returns no records and a Next above f.Offset if the remote offsets have none left.
func (a *attempt) fetch(f Fetch) (Records, error) {
	for f.UpTo = min(f.UpTo, f.LocalStart); f.Offset < f.UpTo; f.Offset = f.Spans[0].To {
		if f.Spans = f.Spans.After(f.Offset); len(f.Spans) == 0 || f.Spans[0].From > f.Offset {
			return Records{}, fmt.Errorf("%w %d", ErrNoSegment, f.Offset)
		}
		c, err := a.seek(f.Spans[0].Segment, f.Offset)
		found := false
		if err == nil {
			err = a.scan(c, func(b record.Batch) (bool, error) {
				found = b.NextOffset() > f.Offset && b.BaseOffset() < min(f.UpTo, f.Spans[0].To)
				return b.NextOffset() <= f.Offset, nil
			})
			a.r.bookmarks.add(c)
		}
		if err != nil {
			return Records{}, err
		}
		if found {
			return a.take(c, f)
		}
	}
	return Records{Slice: storage.Slice{Next: f.UpTo}}, nil
}

// maxFetchChunks bounds what one Fetch of a partition pins.
const maxFetchChunks = 2

// take returns the batches from the cursor on. It stops before one that is corrupt or not cached,
// which the next Fetch then meets first.
func (a *attempt) take(c *cursor, f Fetch) (Records, error) {
	start, transactional := c.position, false
	limit, upTo := start+min(int64(f.MaxBytes), maxFetchChunks*a.r.chunkBytes), min(f.UpTo, f.Spans[0].To)
	a.readAhead(c, f)
	err := a.scanTo(c, limit, func(b record.Batch) (bool, error) {
		fits := b.BaseOffset() < upTo && (c.position+int64(len(b)) <= limit || f.MinOne && c.position == start)
		transactional = transactional || fits && b.IsTransactional()
		return fits, nil
	})
	if c.position == start {
		return Records{Slice: storage.Slice{Next: f.Offset}}, err
	}
	var out Records
	if f.ReadCommitted && transactional {
		if out.Aborted, out.AbortedIncomplete, err = a.aborted(f, c.next); err != nil {
			return Records{}, err
		}
	}
	data, buffer, err := a.bytes(c, start, c.position-start)
	if err != nil {
		return Records{}, err
	}
	if !a.mayLoad { // a job only prepares the consumer's read
		a.consume(c.position)
		a.r.bookmarks.add(c)
	}
	out.Slice = storage.Slice{Data: data, Len: len(data), Next: c.next, Pin: bufferPin{buffer}}
	return out, nil
}

// readAhead starts the downloads that follow the cursor, into later segments too, while half of the
// cache is free and no other read waits.
func (a *attempt) readAhead(c *cursor, f Fetch) {
	r, ahead := a.r, &attempt{r: a.r, mayLoad: true}
	defer ahead.release(nil)
	r.mu.Lock()
	chunks := r.o.ReadAheadBytes / r.chunkBytes
	r.mu.Unlock()
	for position, spans := c.position, f.Spans[1:]; chunks > 0; chunks-- {
		last := r.chunkAt(c, position)
		if position = last.Offset + last.Length; position >= c.Size {
			if len(spans) == 0 || spans[0].From >= f.UpTo || spans[0].Size == 0 {
				return
			}
			next, err := ahead.seek(spans[0].Segment, spans[0].Base)
			if err != nil {
				return
			}
			if spans[0].From > next.Base { // the consumer enters this segment in the middle
				_, _ = r.layout.Index(next.Segment, objects.OffsetIndex, ahead.source) // only starts the download
			}
			c, position, spans = next, 0, spans[1:]
		}
		if !r.prefetch(r.chunkAt(c, position)) {
			return
		}
	}
}

func (r *Reader) prefetch(chunk objects.Range) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.chunks.entries[chunk] == nil {
		if len(r.queue) > 0 || r.chunks.reservedBytes(r.env.Monotonic())+chunk.Length > r.chunks.limit/2 {
			return false
		}
		r.download(&r.chunks, chunk)
	}
	return true
}
