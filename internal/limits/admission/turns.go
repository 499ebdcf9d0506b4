package admission

import (
	"runtime"
	"slices"
	"sync"
	"time"
)

// LargeResponse is the size from which a response needs a Turn.
const LargeResponse = 64 << 10

// turns bounds the large responses that a node builds at once. doc.go explains the rules.
type turns struct {
	maxBuilders int

	mu          sync.Mutex // taken after Memory.mu
	waiting     []*Turn    // the oldest first
	lastEnd     end
	held        [ends]int64 // the bytes of the turns that each end has had, reserved or unsent
	builders    []*Turn     // whose handlers run
	reserved    int64       // for responses that are not encoded yet
	unsent      int64       // of the responses that have had a turn
	hasAdvanced bool        // a turn has begun since the last sweep
}

// end is an end of the queue.
type end int8

const (
	oldest end = iota
	newest
	ends
)

func (e end) other() end { return newest - e }

// maxBuilders leaves half of the cores to other requests.
func maxBuilders() int { return max(runtime.GOMAXPROCS(0)/2, 1) }

// Turn is the permission to build one large response. Handled, Queued and Written must each be called
// once. They accept a nil Turn.
type Turn struct {
	m       *Memory
	bytes   int64 // the expected size, and after Queued the real one
	end     end   // from which it was granted
	granted chan struct{}
}

// AwaitTurn blocks the connection's reader until it may build a response of about so many bytes. It
// returns nil if the connection closed first.
func (a *Account) AwaitTurn(bytes int64) *Turn {
	m, q := a.m, &a.m.turns
	t := &Turn{m: m, bytes: bytes, granted: make(chan struct{})}
	q.mu.Lock()
	q.waiting = append(q.waiting, t)
	m.grantTurns()
	q.mu.Unlock()
	select {
	case <-t.granted:
		return t
	default:
	}
	m.mu.Lock()
	m.scheduleSweep()
	m.mu.Unlock()
	if a.await(t.granted) {
		return t
	}
	t.cancel()
	return nil
}

// Signal ends one wait of a connection's reader.
type Signal struct{ sent chan struct{} }

// NewSignal returns a Signal that has not been sent.
func NewSignal() *Signal { return &Signal{make(chan struct{})} }

// Send may be called once, from any goroutine.
func (s *Signal) Send() { close(s.sent) }

// Await blocks the connection's reader until s is sent. It returns false if the connection closed first.
func (a *Account) Await(s *Signal) bool { return a.await(s.sent) }

func (a *Account) await(done <-chan struct{}) bool {
	a.conn.Flush()
	select {
	case <-done:
		return true
	case <-a.closed:
		return false
	}
}

func (t *Turn) cancel() {
	t.update(func(q *turns) {
		if i := slices.Index(q.waiting, t); i >= 0 {
			q.waiting = slices.Delete(q.waiting, i, i+1)
			return
		}
		q.endBuilder(t)
		q.reserved -= t.bytes
		q.held[t.end] -= t.bytes
	})
}

// Handled says that the handler has returned. It may still wait for a coordinator, which needs no core.
func (t *Turn) Handled() { t.update(func(q *turns) { q.endBuilder(t) }) }

// Queued ends the reservation, after Account.Queued has charged the response's real size.
func (t *Turn) Queued(bytes int64) {
	t.update(func(q *turns) {
		q.reserved -= t.bytes
		q.unsent += bytes
		q.held[t.end] += bytes - t.bytes
		t.bytes = bytes
	})
}

// split returns a Turn for unsent bytes that may outlast t. It needs only Written.
func (t *Turn) split(bytes int64) *Turn {
	part := &Turn{m: t.m, end: t.end}
	part.Queued(bytes)
	return part
}

// Written ends the turn, after Account.Written.
func (t *Turn) Written() {
	t.update(func(q *turns) {
		q.unsent -= t.bytes
		q.held[t.end] -= t.bytes
	})
}

func (t *Turn) update(change func(*turns)) {
	if t == nil {
		return
	}
	q := &t.m.turns
	q.mu.Lock()
	defer q.mu.Unlock()
	change(q)
	t.m.grantTurns()
}

func (q *turns) endBuilder(t *Turn) {
	if i := slices.Index(q.builders, t); i >= 0 {
		q.builders = slices.Delete(q.builders, i, i+1)
	}
}

// grantTurns begins the turns that there is room for. Other responses cannot take the last quarter of
// the limit from them. turns.mu is held.
func (m *Memory) grantTurns() {
	q, limit := &m.turns, m.limits.Responses
	for len(q.waiting) > 0 && len(q.builders) < q.maxBuilders {
		if m.responses.Load()+q.reserved > limit && q.unsent+q.reserved > limit/4 {
			return
		}
		q.grant(m.nextEnd())
	}
}

// nextEnd alternates between the oldest waiter, so that none starves, and the newest, so that a request does not
// wait for a crowd that came before it. An end that holds more than half of the limit does not get the last room.
// What a fast reader returns thus stays with its end, and does not go to the slow readers of the other.
// turns.mu is held.
func (m *Memory) nextEnd() end {
	q, limit := &m.turns, m.limits.Responses
	e := q.lastEnd.other()
	isLastRoom := m.responses.Load()+q.reserved+q.waiting[q.indexOf(e)].bytes > limit
	if isLastRoom && q.held[e] > limit/2 && q.held[e.other()] <= limit/2 {
		return e.other()
	}
	return e
}

func (q *turns) indexOf(e end) int {
	if e == newest {
		return len(q.waiting) - 1
	}
	return 0
}

func (q *turns) grant(e end) {
	i := q.indexOf(e)
	t := q.waiting[i]
	t.end = e
	q.waiting = slices.Delete(q.waiting, i, i+1)
	q.lastEnd = e
	q.builders = append(q.builders, t)
	q.reserved += t.bytes
	q.held[e] += t.bytes
	q.hasAdvanced = true
	close(t.granted)
}

func (q *turns) waiters() int64 {
	q.mu.Lock()
	defer q.mu.Unlock()
	return int64(len(q.waiting))
}

// wantedBytes returns the expected size of the responses that wait for a turn.
func (q *turns) wantedBytes() (sum int64) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, t := range q.waiting {
		sum += t.bytes
	}
	return sum
}

// unblockTurns runs in each sweep. If no turn has begun since the last one, the handlers hang or the
// clients do not read. It then stops counting those handlers, and begins one turn beyond the limit,
// unless that would get a client closed which is still reading.
func (m *Memory) unblockTurns() {
	q := &m.turns
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.waiting) > 0 && !q.hasAdvanced {
		q.builders = nil
		e := m.nextEnd()
		if (m.responses.Load()+q.reserved+q.waiting[q.indexOf(e)].bytes)/2 <= m.limits.Responses {
			q.grant(e)
		}
		m.grantTurns()
	}
	q.hasAdvanced = false
}

// scoutsPerAPI is how many responses of unknown size one API builds at once.
const scoutsPerAPI = 8

// Scouts bounds the requests of one API whose responses have been small so far, but need not be. The
// first large one then shows its size before a crowd has started on more.
type Scouts struct {
	once  sync.Once
	slots chan struct{}
}

// Enter blocks the connection's reader until a slot is free, and reports whether Leave must follow. It gives
// up after a short time, because the holders may wait for a coordinator that this request does not need.
func (s *Scouts) Enter(a *Account) (hasSlot bool) {
	s.once.Do(func() { s.slots = make(chan struct{}, scoutsPerAPI) })
	select {
	case s.slots <- struct{}{}:
		return true
	default:
	}
	a.conn.Flush()
	timeout := time.NewTimer(sweepInterval)
	defer timeout.Stop()
	select {
	case s.slots <- struct{}{}:
		return true
	case <-timeout.C:
		return false
	}
}

// Leave frees a slot.
func (s *Scouts) Leave() { <-s.slots }
