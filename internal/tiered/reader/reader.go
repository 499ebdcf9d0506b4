package reader

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/tiered/catalog"
	"github.com/ottla-io/ottla/internal/tiered/objects"
)

// ErrPending says that a read waits for the store or for a quota.
var ErrPending = errors.New("the remote read is in progress")

// ErrBusy says that remote.log.reader.max.pending.tasks reads are waiting already.
var ErrBusy = errors.New("too many remote reads are pending")

// Options bound a Reader.
type Options struct {
	ChunkBytes, ReadAheadBytes       int64
	ChunkCacheBytes, IndexCacheBytes int64
	ChunkTTL, IndexTTL               time.Duration // of an unused entry; negative for none
	Concurrency, MaxPending          int
	// OnDamage, if set, hears of damaged data that is downloaded again. It must not block.
	OnDamage func(error)
}

// Reader reads the remote segments of one broker.
type Reader struct {
	env        env.Env
	store      env.ObjectStore
	layout     objects.Layout
	chunkBytes int64

	recordsKeys memo[string]
	abortScans  memo[*abortScan]
	walks       memo[walk]

	mu              sync.Mutex
	o               Options
	chunks, indexes cache
	queue           []*job
	running         int
	awaited         map[position]bool // true while a job loads it, false while the job wakes its Fetch
	bookmarks       bookmarks
	timer           env.Timer // set while there are entries or jobs
	closed          bool
}

// position is where a consumer reads.
type position struct {
	partition catalog.PartitionID
	offset    int64
}

// job is a read that has missed the cache.
type job struct {
	read func(*attempt) error
	done func(error) // runs while the entries are still pinned
	// startBy is when the job starts even though the chunk cache is reserved for other consumers.
	startBy time.Duration
}

const (
	maxAdmissionWait = 5 * time.Second
	timerInterval    = time.Second
)

// New returns a Reader with empty caches.
func New(e env.Env, store env.ObjectStore, layout objects.Layout, o Options) *Reader {
	r := &Reader{env: e, store: store, layout: layout, chunkBytes: o.ChunkBytes, awaited: map[position]bool{}}
	r.chunks.entries, r.indexes.entries = map[objects.Range]*entry{}, map[objects.Range]*entry{}
	r.Configure(o)
	return r
}

// Configure changes all options but ChunkBytes.
func (r *Reader) Configure(o Options) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.o, r.chunks.limit, r.indexes.limit = o, o.ChunkCacheBytes, o.IndexCacheBytes
}

// Close stops the timer and starts no more jobs.
func (r *Reader) Close() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.closed, r.queue = true, nil; r.timer != nil {
		r.timer.Stop()
	}
}

// Usage returns the bytes in the caches and the number of reads that have not started.
func (r *Reader) Usage() (chunkBytes, indexBytes int64, queued int) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.chunks.bytes, r.indexes.bytes, len(r.queue)
}

// Waits reports whether a Fetch at the offset had better wait than read again.
func (r *Reader) Waits(partition catalog.PartitionID, offset int64) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	loading, ok := r.awaited[position{partition, offset}]
	return loading || !ok && len(r.queue) >= r.o.MaxPending
}

// submit queues a job, and returns ErrPending or ErrBusy. mu is held.
func (r *Reader) submit(j *job) error {
	if r.closed || len(r.queue) >= r.o.MaxPending && (j.startBy > 0 || r.running >= r.o.Concurrency) {
		return ErrBusy
	}
	r.queue = append(r.queue, j)
	r.dispatch()
	r.armTimer()
	return ErrPending
}

// dispatch starts jobs. A new consumer waits while half of the cache holds chunks that others are
// about to read, because they would evict each other's downloads. mu is held.
func (r *Reader) dispatch() {
	for len(r.queue) > 0 && r.running < r.o.Concurrency {
		now := r.env.Monotonic()
		room := r.chunks.reservedBytes(now)+int64(r.running)*r.chunkBytes <= r.chunks.limit/2
		i := slices.IndexFunc(r.queue, func(j *job) bool { return room || j.startBy <= now })
		if i < 0 {
			return
		}
		j := r.queue[i]
		r.queue, r.running = slices.Delete(r.queue, i, i+1), r.running+1
		r.env.Go("remote-read", func() { r.step(j, &attempt{r: r}) })
	}
}

// step runs a job once more. The previous attempt's pins guarantee progress in a full cache.
func (r *Reader) step(j *job, previous *attempt) {
	a := &attempt{r: r, mayLoad: true}
	err := a.retryDamage(j.read(a))
	previous.release(nil)
	pending := errors.Is(err, ErrPending)
	if !pending {
		j.done(err)
		a.release(err)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	switch resume := func() { r.step(j, a) }; {
	case !pending:
		r.running--
		r.dispatch()
	case a.missing.loading:
		a.missing.waiters = append(a.missing.waiters, resume)
	default:
		r.env.Go("remote-read", resume)
	}
}

// run tries a read on the cache. If it returns ErrPending, later gets the result.
func (r *Reader) run(read func(*attempt) error, later func(error)) error {
	a := &attempt{r: r}
	err := a.retryDamage(read(a))
	if a.release(err); !errors.Is(err, ErrPending) {
		return err
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.submit(&job{read: read, done: later})
}

// armTimer schedules expiry and admission. mu is held.
func (r *Reader) armTimer() {
	if r.timer != nil || r.closed || r.chunks.bytes+r.indexes.bytes == 0 && len(r.queue) == 0 {
		return
	}
	r.timer = r.env.AfterFunc(timerInterval, func() {
		r.mu.Lock()
		defer r.mu.Unlock()
		now := r.env.Monotonic()
		r.chunks.evict(0, func(e *entry) bool { return r.o.ChunkTTL >= 0 && now-e.usedAt > r.o.ChunkTTL })
		r.indexes.evict(0, func(e *entry) bool { return r.o.IndexTTL >= 0 && now-e.usedAt > r.o.IndexTTL })
		r.timer = nil
		r.dispatch()
		r.armTimer()
	})
}
