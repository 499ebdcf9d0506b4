package reader

import (
	"container/list"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/storage/index"
	"github.com/ottla-io/ottla/internal/tiered/objects"
)

const (
	// reservation is how long a chunk that its consumer has not finished keeps new reads waiting.
	reservation = 2 * time.Second
	// entryOverhead is charged per entry, so that tiny and failed entries are bounded too.
	entryOverhead = 1 << 10
	maxIndexBytes = 256 << 20
	minRetryDelay = 100 * time.Millisecond
	maxRetryDelay = 5 * time.Second
	// maxRedownloads is how often data that looks damaged is downloaded again before a read fails.
	maxRedownloads = 2
	// suspects is how many of the entries that a read has touched last can be to blame for damage.
	suspects = 4
)

// entry is a range of an object, or the error of its download. Reader.mu guards it; data and buffer
// do not change once it has loaded.
type entry struct {
	objects.Range
	cache   *cache
	element *list.Element // nil once it has left the cache
	buffer  *env.Buffer   // behind data; nil for an index
	data    []byte
	err     error
	txns    []index.TxnEntry // data, once a read has verified it as a transaction index

	loading     bool
	waiters     []func()
	pins        int
	usedAt      time.Duration
	consumed    bool // a read has passed its end
	failures    int
	redownloads int
	expiresAt   time.Duration // of an error or of suspect bytes; 0 for never
}

// cache is a least-recently-used cache that evicts consumed entries first.
type cache struct {
	limit, bytes int64
	entries      map[objects.Range]*entry
	order        list.List // of *entry, least recently used first
}

func (e *entry) cost() int64 {
	return int64(len(e.data)+len(e.txns)*index.TxnEntrySize) + entryOverhead
}

func (e *entry) reserved(now time.Duration) bool {
	return e.loading || !e.consumed && now-e.usedAt < reservation
}

func (e *entry) unpin() {
	if e.pins--; e.pins == 0 && e.element == nil && e.buffer != nil {
		e.buffer.Release()
	}
}

func (c *cache) remove(e *entry) {
	c.order.Remove(e.element)
	delete(c.entries, e.Range)
	c.bytes, e.element = c.bytes-e.cost(), nil
	if e.pins == 0 && e.buffer != nil {
		e.buffer.Release()
	}
}

// evict removes idle entries that match until the cache holds at most target bytes.
func (c *cache) evict(target int64, match func(*entry) bool) {
	for element := c.order.Front(); element != nil && c.bytes > target; {
		e := element.Value.(*entry)
		if element = element.Next(); !e.loading && e.pins == 0 && match(e) {
			c.remove(e)
		}
	}
}

func (c *cache) makeRoom(bytes int64, now time.Duration) {
	c.evict(c.limit-bytes, func(e *entry) bool { return !e.reserved(now) })
	c.evict(c.limit-bytes, func(*entry) bool { return true })
}

// reservedBytes is the size of the entries that some consumer is about to read.
func (c *cache) reservedBytes(now time.Duration) (bytes int64) {
	for element := c.order.Front(); element != nil; element = element.Next() {
		if e := element.Value.(*entry); e.reserved(now) {
			bytes += e.cost()
		}
	}
	return bytes
}

// download adds an entry, in place of an expired one, and starts to fill it. mu is held.
func (r *Reader) download(c *cache, what objects.Range) *entry {
	e := &entry{Range: what, cache: c, loading: true}
	if old := c.entries[what]; old != nil {
		e.failures, e.redownloads = old.failures, old.redownloads
		c.remove(old)
	}
	c.makeRoom(what.Length+entryOverhead, r.env.Monotonic())
	if what.Length == objects.Whole {
		r.store.Get(what.Key, maxIndexBytes, func(data []byte, err error) { r.downloaded(e, data, err) })
	} else {
		if c == &r.chunks {
			e.buffer = env.NewBuffer(int(what.Length))
			e.data = e.buffer.B
		} else {
			e.data = make([]byte, what.Length)
		}
		r.store.ReadAt(what.Key, e.data, what.Offset, func(err error) { r.downloaded(e, e.data, err) })
	}
	c.entries[what], e.element, c.bytes = e, c.order.PushBack(e), c.bytes+e.cost()
	r.armTimer()
	return e
}

func (r *Reader) downloaded(e *entry, data []byte, err error) {
	r.mu.Lock()
	now, waiters := r.env.Monotonic(), e.waiters
	e.cache.bytes += int64(len(data) - len(e.data))
	e.data, e.err, e.loading, e.waiters, e.usedAt = data, err, false, nil, now
	if err != nil {
		e.retryLater(now)
	}
	e.cache.makeRoom(0, now)
	r.mu.Unlock()
	for _, resume := range waiters {
		resume()
	}
}

// retryLater lets the entry expire after an exponential backoff.
func (e *entry) retryLater(now time.Duration) {
	if e.expiresAt == 0 && !e.loading {
		e.expiresAt, e.consumed = now+min(minRetryDelay<<min(e.failures, 10), maxRetryDelay), true
		e.failures++
	}
}

// attempt is one run of a read. It pins the entries that it touches.
type attempt struct {
	r       *Reader
	mayLoad bool
	pinned  []*entry
	chunk   *entry // the pinned chunk that it read last
	index   *entry // the pinned index or manifest that it read last
	missing *entry // the download that it waits for
	checked checkedBatch
}

// checkedBatch is the batch whose CRC an attempt checked last. A Fetch finds, counts and returns its
// first batch in three steps, which share one check and at most one copy.
type checkedBatch struct {
	objects.Range
	data   []byte
	buffer *env.Buffer
}

func (b *checkedBatch) replace(next checkedBatch) {
	if b.buffer != nil {
		b.buffer.Release()
	}
	*b = next
}

func (a *attempt) get(c *cache, what objects.Range) (*entry, error) {
	r := a.r
	r.mu.Lock()
	defer r.mu.Unlock()
	e, now := c.entries[what], r.env.Monotonic()
	if e == nil || e.expiresAt > 0 && now >= e.expiresAt && e.pins == 0 {
		if !a.mayLoad {
			return nil, ErrPending
		}
		e = r.download(c, what)
	}
	if !slices.Contains(a.pinned, e) {
		e.pins, a.pinned = e.pins+1, append(a.pinned, e)
	}
	e.usedAt = now
	c.order.MoveToBack(e.element)
	if e.loading {
		a.missing = e
		return nil, ErrPending
	}
	return e, e.err
}

// source is the objects.Source of manifests and indexes.
func (a *attempt) source(what objects.Range) ([]byte, error) {
	if what.Length > maxIndexBytes {
		return nil, fmt.Errorf("%s: %w: an index of %d bytes", what.Key, objects.ErrCorrupt, what.Length)
	}
	e, err := a.get(&a.r.indexes, what)
	if err != nil {
		return nil, err
	}
	a.index = e
	return e.data, nil
}

// retryDamage turns the result of a read that has found damage into ErrPending, and downloads the data
// again, unless that has not helped before. A ranged GET has no checksum, so the stored object may well
// be intact.
func (a *attempt) retryDamage(result error) error {
	if !errors.Is(result, objects.ErrCorrupt) && !errors.Is(result, objects.ErrUnsupported) && !errors.Is(result, env.ErrObjectShort) {
		return result
	}
	r, blamed := a.r, a.pinned[max(len(a.pinned)-suspects, 0):]
	r.mu.Lock()
	report := r.o.OnDamage
	retry := slices.ContainsFunc(blamed, func(e *entry) bool { return e.redownloads < maxRedownloads })
	if retry {
		for _, old := range blamed {
			e := old.cache.entries[old.Range]
			if e == nil || e == old && !e.loading {
				e = r.download(old.cache, old.Range)
				e.redownloads = old.redownloads + 1
			}
			e.pins, a.pinned, a.missing = e.pins+1, append(a.pinned, e), e
		}
	}
	r.mu.Unlock()
	if !retry {
		return result
	}
	if report != nil {
		report(result)
	}
	return ErrPending
}

// release unpins the entries. If the attempt found corruption they expire, because another download
// may be intact.
func (a *attempt) release(result error) {
	a.checked.replace(checkedBatch{})
	a.r.mu.Lock()
	defer a.r.mu.Unlock()
	for _, e := range a.pinned {
		if errors.Is(result, objects.ErrCorrupt) || errors.Is(result, objects.ErrUnsupported) {
			e.retryLater(a.r.env.Monotonic())
		}
		e.unpin()
	}
	a.pinned = nil
}
