package reader

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage/index"
	"github.com/ottla-io/ottla/internal/tiered/catalog"
	"github.com/ottla-io/ottla/internal/tiered/objects"
)

// cursor walks the batches of a remote segment. It can outlive an attempt, so that a long scan
// resumes where it missed the cache.
type cursor struct {
	*catalog.Segment
	key      string
	position int64
	next     int64 // the offset that the batch at position should have
}

func (c *cursor) corrupt(problem error) error {
	return fmt.Errorf("%s at position %d: %w: %s", c.key, c.position, objects.ErrCorrupt, problem.Error())
}

func corruptIndex(s *catalog.Segment, name string, problem error) error {
	return fmt.Errorf("%s of segment %s at offset %d: %w: %s", name, s.ID, s.Base, objects.ErrCorrupt, problem.Error())
}

// bookmarks remember where the latest Fetches stopped. A sequential consumer then needs no index,
// and the search in a segment with a sparse index resumes without keeping its chunks.
type bookmarks struct {
	mu   sync.Mutex
	ring [256]cursor
	next int
}

func (b *bookmarks) add(c *cursor) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !slices.Contains(b.ring[:], *c) {
		b.ring[b.next], b.next = *c, (b.next+1)%len(b.ring)
	}
}

// advance moves c to the last bookmark of its segment that is not past an offset.
func (b *bookmarks) advance(c *cursor, offset int64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, mark := range &b.ring {
		if mark.Segment == c.Segment && mark.next <= offset && mark.position > c.position {
			*c = mark
		}
	}
}

// recordsKey asks the layout once per segment, because the layout may have to parse a manifest.
func (a *attempt) recordsKey(s *catalog.Segment) (string, error) {
	if key, ok := a.r.recordsKeys.get(s); ok {
		return key, nil
	}
	key, err := a.r.layout.RecordsKey(s, a.source)
	if err == nil {
		a.r.recordsKeys.put(s, key)
	}
	return key, err
}

// seek returns a cursor at or before the batch with an offset.
func (a *attempt) seek(s *catalog.Segment, offset int64) (*cursor, error) {
	key, err := a.recordsKey(s)
	c := &cursor{Segment: s, key: key, next: s.Base}
	if err != nil || offset <= s.Base {
		return c, err
	}
	if a.r.bookmarks.advance(c, offset); c.next == offset {
		return c, nil
	}
	indexed, err := a.lookUp(*c, offset)
	switch err = a.retryDamage(err); {
	case lost(err): // the records may be intact, and a scan finds the offset too
	case err != nil:
		return nil, err
	default:
		*c = indexed
	}
	return c, nil
}

// lookUp advances a cursor with the offset index. Neither the index nor a batch's base offset has a
// checksum, so each has to confirm the other.
func (a *attempt) lookUp(c cursor, offset int64) (cursor, error) {
	entries, err := a.r.layout.Index(c.Segment, objects.OffsetIndex, a.source)
	position := index.FloorPosition(entries, c.Base, offset)
	if err != nil || position <= c.position {
		return c, err
	}
	var last, end int64
	err = a.peek(&c, position, func(b record.Batch) { c.next, last, end = b.BaseOffset(), b.LastOffset(), position+int64(len(b)) })
	confirmed := index.FloorPosition(entries, c.Base, last) == position && index.FloorPosition(entries, c.Base, last-1) < position
	if err == nil && !confirmed && end < c.Size { // a follower's entry can stand for several batches
		err = a.peek(&c, end, func(following record.Batch) { confirmed = following.BaseOffset() == last+1 })
	}
	if c.position = position; err == nil && (!confirmed || c.next > offset || c.next < c.Base) {
		err = c.corrupt(fmt.Errorf("the index leads from offset %d to offset %d", offset, c.next))
	}
	return c, err
}

func (r *Reader) chunkAt(c *cursor, position int64) objects.Range {
	start := position - position%r.chunkBytes
	return objects.Range{Key: c.key, Offset: start, Length: min(r.chunkBytes, c.Size-start)}
}

// getChunk takes the lock once per chunk, not once per batch.
func (a *attempt) getChunk(what objects.Range) (*entry, error) {
	if a.chunk == nil || a.chunk.Range != what {
		e, err := a.get(&a.r.chunks, what)
		if err != nil {
			return nil, err
		}
		a.chunk = e
	}
	return a.chunk, nil
}

// bytes returns n bytes of a segment, and a buffer that the caller releases. It copies them only
// if they cross a chunk boundary.
func (a *attempt) bytes(c *cursor, position, n int64) ([]byte, *env.Buffer, error) {
	if n <= 0 || position+n > c.Size {
		return nil, nil, c.corrupt(errors.New("a batch reaches past the end of the segment"))
	}
	if a.checked.Range == (objects.Range{Key: c.key, Offset: position, Length: n}) {
		a.checked.buffer.Retain()
		return a.checked.data, a.checked.buffer, nil
	}
	chunks := make([]*entry, 0, 2)
	for at := position; at < position+n; {
		e, err := a.getChunk(a.r.chunkAt(c, at))
		if err != nil {
			return nil, nil, err
		}
		chunks, at = append(chunks, e), e.Offset+e.Length
	}
	if e := chunks[0]; len(chunks) == 1 {
		e.buffer.Retain()
		return e.data[position-e.Offset:][:n], e.buffer, nil
	}
	joined, filled := env.NewBuffer(int(n)), 0
	for _, e := range chunks {
		filled += copy(joined.B[filled:], e.data[max(position-e.Offset, 0):])
	}
	return joined.B, joined, nil
}

// maxBatchBytes keeps a corrupt length from pulling a whole segment into memory.
const maxBatchBytes = 256 << 20

// batchSize reads the length of the batch at a position.
func (a *attempt) batchSize(c *cursor, position int64) (int64, error) {
	header, buffer, err := a.bytes(c, position, record.HeaderSizeUpToMagic)
	if err != nil {
		return 0, err
	}
	defer buffer.Release()
	size, err := record.StoredSize(header)
	if err != nil || size > maxBatchBytes {
		return 0, c.corrupt(cmp.Or(err, fmt.Errorf("a batch of %d bytes", size)))
	}
	return int64(size), nil
}

// peek lends use the batch at a position, with its CRC checked.
func (a *attempt) peek(c *cursor, position int64, use func(record.Batch)) error {
	size, err := a.batchSize(c, position)
	if err != nil {
		return err
	}
	b, buffer, err := a.bytes(c, position, size)
	if err != nil {
		return err
	}
	defer buffer.Release()
	if where := (objects.Range{Key: c.key, Offset: position, Length: size}); where != a.checked.Range {
		if err := record.Batch(b).CheckCRC(); err != nil {
			return c.corrupt(err)
		}
		buffer.Retain()
		a.checked.replace(checkedBatch{where, b, buffer})
	}
	use(b)
	return nil
}

// checkOrder verifies the base offset of the batch at the cursor, which no CRC covers. A topic that
// was once compacted has gaps, so the following batch has to confirm a gap.
func (a *attempt) checkOrder(c *cursor, b record.Batch) error {
	limit, end := c.Next, c.position+int64(len(b))
	if b.BaseOffset() > c.next && end < c.Size {
		if err := a.peek(c, end, func(following record.Batch) { limit = following.BaseOffset() }); err != nil {
			return err
		}
	}
	if b.BaseOffset() < c.next || b.NextOffset() > limit {
		return c.corrupt(fmt.Errorf("a batch has offset %d where %d is due", b.BaseOffset(), c.next))
	}
	return nil
}

// scan advances the cursor over the verified batches for which pass returns true.
func (a *attempt) scan(c *cursor, pass func(record.Batch) (bool, error)) error {
	return a.scanTo(c, math.MaxInt64, pass)
}

// scanTo is scan, but stops before a batch that ends beyond limit, unless that is the first.
func (a *attempt) scanTo(c *cursor, limit int64, pass func(record.Batch) (bool, error)) error {
	for start, more := c.position, true; more && c.position < c.Size; {
		if size, err := a.batchSize(c, c.position); err != nil || c.position > start && c.position+size > limit {
			return err
		}
		var inner error
		err := a.peek(c, c.position, func(b record.Batch) {
			if inner = a.checkOrder(c, b); inner != nil {
				return
			}
			if more, inner = pass(b); inner != nil {
				inner = c.corrupt(inner)
			} else if more {
				c.position, c.next = c.position+int64(len(b)), b.NextOffset()
			}
		})
		if err = cmp.Or(err, inner); err != nil {
			return err
		}
	}
	return nil
}

// consume marks the pinned chunks that end at or before a position as the first to be evicted.
func (a *attempt) consume(position int64) {
	a.r.mu.Lock()
	defer a.r.mu.Unlock()
	for _, e := range a.pinned {
		e.consumed = e.Offset+e.Length <= position
	}
	a.r.dispatch()
}
