package admission

import (
	"runtime"
	"slices"
	"sync"
)

const (
	// LargeResponse is the size from which a Metadata response needs a Turn, and any response may be shared.
	LargeResponse = 64 << 10
	// buildFactor is the memory that a response takes while it is built, as a multiple of its encoded size.
	buildFactor = 3
)

// turns is a semaphore over the bytes of large responses, from before they are built until they are written. It serves
// requests in their order of arrival, and the last one may overdraw the limit. The semaphore of golang.org/x/sync can
// neither be overdrawn, nor correct a weight once the real size is known. Slots uses it with slots in place of bytes.
type turns struct {
	limit int64

	mu      sync.Mutex // taken after Memory.mu
	waiting []*Turn
	held    int64
}

// Turn is the room for one large response. Its methods accept a nil Turn.
type Turn struct {
	q       *turns
	bytes   int64
	granted chan struct{}
}

// AwaitTurn blocks the connection's reader until there is room to build a response of about so many bytes. It
// returns nil if the connection closed first.
func (a *Account) AwaitTurn(bytes int64) *Turn {
	t := a.m.turns.join(buildFactor * bytes)
	if t.q.waiters() > 0 {
		a.m.mu.Lock()
		a.m.scheduleSweep()
		a.m.mu.Unlock()
	}
	if !t.await(a) {
		return nil
	}
	return t
}

func (q *turns) join(bytes int64) *Turn {
	t := &Turn{q: q, bytes: bytes, granted: make(chan struct{})}
	q.update(func() { q.waiting = append(q.waiting, t) })
	return t
}

// await returns false if the connection closes before the turn begins.
func (t *Turn) await(a *Account) bool {
	if !a.await(t.granted) {
		t.cancel()
		return false
	}
	// Go runs a goroutine that another has woken before those that the network has woken. Without this line, a
	// crowd that hands on its turns would keep the quorum's requests from a core.
	runtime.Gosched()
	return true
}

func (t *Turn) cancel() {
	q := t.q
	q.update(func() {
		if i := slices.Index(q.waiting, t); i >= 0 {
			q.waiting = slices.Delete(q.waiting, i, i+1)
		} else {
			q.held -= t.bytes
		}
	})
}

// Resize sets the bytes that a turn holds, once its response is encoded.
func (t *Turn) Resize(bytes int64) {
	if t == nil {
		return
	}
	t.q.update(func() {
		t.q.held += bytes - t.bytes
		t.bytes = bytes
	})
}

// End gives the room back, when the response was written or dropped.
func (t *Turn) End() { t.Resize(0) }

// split returns a further Turn, for bytes that may outlast t.
func (t *Turn) split(bytes int64) *Turn {
	if t == nil {
		return nil
	}
	part := &Turn{q: t.q}
	part.Resize(bytes)
	return part
}

// update applies a change, and then begins the turns that there is room for.
func (q *turns) update(change func()) {
	q.mu.Lock()
	defer q.mu.Unlock()
	change()
	for len(q.waiting) > 0 && q.held <= q.limit {
		q.held += q.waiting[0].bytes
		close(q.waiting[0].granted)
		q.waiting = q.waiting[1:]
	}
}

func (q *turns) waiters() int64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	return int64(len(q.waiting))
}
