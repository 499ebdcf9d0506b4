package replica

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/kerr"
)

// These tests disturb a session's fetch at each of its steps, with records or with requests that the
// session must refuse. Undisturbed rounds of scanModel follow, and show whatever the session has missed.

// fetchStep is a moment in a fetch at which another goroutine can act.
type fetchStep int

const (
	beforeRead   fetchStep = iota // Begin has collected the ready partitions
	duringRead                    // between two partitions, in the read before or after the wait
	beforeWait                    // the session has parked the fetch, but the purgatory does not have it yet
	duringWait                    // the fetch is in the purgatory
	beforeFinish                  // the results are read, but the session has not stored them
	fetchSteps
)

// clockHook calls a function whenever the manager reads the clock.
type clockHook struct {
	env.Env
	onRead func()
}

func (c clockHook) Monotonic() time.Duration {
	c.onRead()
	return c.Env.Monotonic()
}

// disturbedModel is a scanModel whose fetches can be disturbed.
type disturbedModel struct {
	*scanModel
	rnd     *sim.Rand
	disturb func(*disturbedModel) error
	steps   *[fetchSteps]int // how often each step was disturbed

	isDisturbing bool
	failure      error
}

func (m *disturbedModel) session() *session { return m.w.Sessions.cache.Get(m.id) }

// at may disturb the fetch, which has reached a step.
func (m *disturbedModel) at(step fetchStep) {
	if m.isDisturbing || !m.rnd.Chance(0.4) {
		return
	}
	m.isDisturbing = true
	m.steps[step]++
	if err := m.disturb(m); err != nil {
		m.failure = errors.Join(m.failure, fmt.Errorf("step %d: %w", step, err))
	}
	m.isDisturbing = false
}

// hookBeforeWait uses the reading of the clock with which Manager.Fetch computes the deadline of f.
func (m *disturbedModel) hookBeforeWait(f *Fetch) (remove func()) {
	s, original := m.session(), m.w.env
	m.w.env = clockHook{original, func() {
		if !s.mu.TryLock() {
			return
		}
		isParked := s.parked == f
		s.mu.Unlock()
		if isParked {
			m.w.env = original
			m.at(beforeWait)
		}
	}}
	return func() { m.w.env = original }
}

// disturbedRound sends the session's next fetch. It fails if the fetch waits while it could respond.
func (m *disturbedModel) disturbedRound() error {
	w, size := m.w, len(records(1))
	minBytes := 1 + size*m.rnd.IntN(2)
	f := m.newFetch(m.named, size*(2+m.rnd.IntN(3)), minBytes)
	if err := w.Sessions.Begin(f, SessionRequest{ID: m.id, Epoch: m.epoch}); err != nil {
		return err
	}
	m.epoch++
	m.at(beforeRead)
	f.Check = func(*FetchPart) { m.at(duringRead) }
	hasResponded := false
	removeHook := m.hookBeforeWait(f)
	w.Fetch(f, func(f *Fetch) {
		m.at(beforeFinish)
		_, err := w.Sessions.Finish(f)
		m.failure = errors.Join(m.failure, err)
		hasResponded = true
	})
	removeHook()
	for !hasResponded {
		if n := m.readableBytes(); n >= minBytes {
			return fmt.Errorf("the fetch waits for %d bytes, although %d are there", minBytes, n)
		}
		m.at(duringWait)
		w.sim.RunFor(300 * time.Millisecond)
	}
	m.accept(f)
	f.Release()
	return m.failure
}

// readableBytes looks at the logs, because a follower's fetch would wake the session. Every record
// is committed or, for a follower, readable at once.
func (m *disturbedModel) readableBytes() (n int) {
	for _, part := range m.parts {
		p, _ := m.w.Partition(TopicPartition{Topic: part.Topic})
		n += int(p.Log().EndOffset()-part.Offset) * len(records(1))
	}
	return n
}

// accept updates the model from a response, as a client does. What the response omits is unchanged.
func (m *disturbedModel) accept(f *Fetch) {
	whole := &Fetch{Parts: m.parts}
	for _, p := range m.parts {
		result := FetchResult{HighWatermark: m.told[p.Topic][0], LogStartOffset: m.told[p.Topic][1]}
		i := slices.IndexFunc(f.Parts, func(read FetchPart) bool { return read.Topic == p.Topic })
		if i >= 0 && !f.Results[i].Omit {
			result = f.Results[i]
		}
		whole.Results = append(whole.Results, result)
	}
	m.expect(whole, m.rnd)
}

// appendRecords appends once or twice to a partition. A second change ends its subscription.
func (m *disturbedModel) appendRecords() error {
	topic := m.parts[m.rnd.IntN(len(m.parts))].Topic
	for range 1 + m.rnd.IntN(2) {
		m.w.produce(topic, AcksLeader, 0, 1)
	}
	return nil
}

// sessionState describes all that a request can change in the session.
func (m *disturbedModel) sessionState() string {
	s := m.session()
	if s == nil {
		return "no session"
	}
	var lines []string
	for p := range maps.Values(s.byKey) {
		lines = append(lines, fmt.Sprintf("%s: offset %d, told %d..%d, turn %d, idle %t, changed %t, subscribed %t, paused %t",
			p.part.Topic, p.part.Offset, p.logStart, p.highWatermark, p.turn, p.idle.Load(), p.changed, p.source != nil, p.paused))
	}
	slices.Sort(lines)
	return fmt.Sprintf("epoch %d, reader %+v, %d ready, parked %p, stream %p, %d bytes, last used at %s\n%s",
		s.epoch, s.reader, len(s.ready), s.parked, s.stream, s.Bytes(), s.LastUsed(), strings.Join(lines, "\n"))
}

// refuses checks that a step of a request fails, and leaves the session as it was.
func (m *disturbedModel) refuses(want error, step func() error) error {
	before := m.sessionState()
	if err := step(); !errors.Is(err, want) {
		return fmt.Errorf("want %w, got %w", want, err)
	}
	if after := m.sessionState(); after != before {
		return fmt.Errorf("%w has changed the session from\n%s\nto\n%s", want, before, after)
	}
	return nil
}

// sendRefused sends a request that would change every part of the session if it were accepted.
func (m *disturbedModel) sendRefused() error {
	f := m.newFetch([]FetchPart{part(m.parts[0].Topic, 1000), part("another", 0)}, 1, 1)
	defer f.Release()
	f.Rack, f.ReadCommitted = "elsewhere", true
	r := SessionRequest{ID: m.id, Epoch: m.epoch, Forgotten: []ForgottenPart{{Topic: m.parts[1].Topic}}}
	want := kerr.InvalidFetchSessionEpoch
	switch m.rnd.IntN(5) {
	case 0:
		r.Epoch++
	case 1:
		r.Epoch-- // a retry
	case 2:
		r.UsesIDs, want = true, kerr.FetchSessionTopicIdError
	case 3: // only a follower's session with topic ids can become a stream
		r.Stream, want = &StreamRequest{Send: (*Fetch).Release}, kerr.FetchSessionIdNotFound
	case 4:
		r.ID, want = m.id+1, kerr.FetchSessionIdNotFound
	}
	return m.refuses(want, func() error { return m.w.Sessions.Begin(f, r) })
}

// overtake lets the next request arrive before a fetch has responded. The client never sees the results
// of that fetch, so the session must not count them as sent.
func (m *disturbedModel) overtake() error {
	var fetches []*Fetch
	for range 2 {
		f := m.newFetch(m.named, 1<<20, 1)
		defer f.Release()
		f.MaxWait = 0
		if err := m.w.Sessions.Begin(f, SessionRequest{ID: m.id, Epoch: m.epoch}); err != nil {
			return err
		}
		m.epoch++
		m.w.Fetch(f, func(f *Fetch) { fetches = append(fetches, f) })
	}
	defer fetches[1].Discard()
	return m.refuses(kerr.InvalidFetchSessionEpoch, func() error {
		_, err := m.w.Sessions.Finish(fetches[0])
		return err
	})
}

// next plays a round that is disturbed, overtaken, or compared with a full scan.
func (m *disturbedModel) next() error {
	if m.rnd.Chance(0.3) {
		_ = m.appendRecords()
	}
	switch n := m.rnd.IntN(10); {
	case m.epoch < 2 || n < 5: // the epoch before 1 is no retry, but opens a session
		return m.round(m.rnd, func() {})
	case n == 5:
		return m.overtake()
	}
	return m.disturbedRound()
}

// playDisturbed runs the sessions of a consumer and of a follower.
func playDisturbed(t *testing.T, disturb func(*disturbedModel) error) {
	var steps [fetchSteps]int
	for seed := range uint64(20) {
		w := newWorld(t)
		fetcher, replicas := int32(-1), []int32{1}
		w.cfg.ReplicaLagMax = 0
		if seed%2 == 1 {
			fetcher, replicas = 2, []int32{1, 2}
		}
		var parts []FetchPart
		for i := range byte(4) {
			w.create(fmt.Sprint(i), i+1, replicas...)
			w.replay(setting(fmt.Sprint(i), "retention.ms", "-1"))
			parts = append(parts, part(fmt.Sprint(i), 0))
		}
		m := &disturbedModel{
			scanModel: &scanModel{w: w, replica: fetcher, parts: parts, named: parts, told: map[string][2]int64{}},
			rnd:       sim.NewWorld(seed, sim.Options{}).Workload, disturb: disturb, steps: &steps,
		}
		for round := range 300 {
			if err := m.next(); err != nil {
				t.Fatalf("seed %d, round %d: %v", seed, round, err)
			}
		}
	}
	if slices.Min(steps[:]) < 20 {
		t.Errorf("a step was hardly disturbed: %v", steps)
	}
}

func TestRecordsArriveDuringASessionsFetch(t *testing.T) {
	playDisturbed(t, (*disturbedModel).appendRecords)
}

func TestRefusedRequestsLeaveASessionAsItWas(t *testing.T) {
	playDisturbed(t, (*disturbedModel).sendRefused)
}
