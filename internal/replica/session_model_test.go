package replica

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env/sim"
)

// scanModel is the reference for a session: it reads all partitions in every round, without a
// session, and works out what to report and whose turn it is.
type scanModel struct {
	w         *world
	replica   int32
	id, epoch int32
	parts     []FetchPart         // in turn
	told      map[string][2]int64 // high watermark and log start
	named     []FetchPart         // in the next request
}

func (m *scanModel) newFetch(parts []FetchPart, maxBytes, minBytes int) *Fetch {
	f := m.w.NewFetch()
	f.ReplicaID, f.ReplicaEpoch, f.Version, f.MaxWait, f.MinBytes, f.MaxBytes = m.replica, -1, 12, time.Second, minBytes, maxBytes
	f.Parts = append(f.Parts, parts...)
	return f
}

func describe(part *FetchPart, r *FetchResult) string {
	return fmt.Sprintf("%s: error %d, %d bytes, log %d..%d", part.Topic, r.Err, r.Records.Len, r.LogStartOffset, r.HighWatermark)
}

// expect turns the result of a full scan into the session's response, and advances the offsets.
func (m *scanModel) expect(f *Fetch, rnd *sim.Rand) (want []string) {
	var served []FetchPart
	m.parts, m.named = nil, nil
	for i, p := range f.Parts {
		r, p := &f.Results[i], part(p.Topic, p.Offset)
		state := [2]int64{r.HighWatermark, r.LogStartOffset}
		if before, known := m.told[p.Topic]; r.Err != 0 || r.Records.Len > 0 || !known || state != before {
			want = append(want, describe(&p, r))
		}
		m.told[p.Topic] = state
		if source, err := m.w.Partition(TopicPartition{Topic: p.Topic}); err == nil && r.Err != 0 {
			p.Offset = source.Log().StartOffset()
		} else if r.Records.Len > 0 && rnd.Chance(0.9) {
			p.Offset += int64(r.Records.Len / len(records(1)))
		}
		if p.Offset != f.Parts[i].Offset {
			m.named = append(m.named, p)
		}
		if r.Records.Len > 0 && m.epoch > 0 {
			served = append(served, p)
		} else {
			m.parts = append(m.parts, p)
		}
	}
	m.parts = append(m.parts, served...)
	return want
}

// round sends the session's next fetch beside a full scan, and changes partitions until both return.
func (m *scanModel) round(rnd *sim.Rand, change func()) error {
	w, size := m.w, len(records(1))
	maxBytes, minBytes := size*(2+rnd.IntN(3)), 1+size*rnd.IntN(2)
	if m.replica >= 0 { // a follower's fetch moves the high watermark; let both reads see the result
		w.fetch(m.replica, 0, 1, m.parts...)
	}
	f, scan := m.newFetch(m.named, maxBytes, minBytes), m.newFetch(m.parts, maxBytes, minBytes)
	err := w.Sessions.Begin(f, SessionRequest{ID: m.id, Epoch: m.epoch})
	var got, want []string
	returned := 0
	w.Fetch(f, func(f *Fetch) {
		m.id, err = w.Sessions.Finish(f)
		for i := range f.Results {
			if !f.Results[i].Omit {
				got = append(got, describe(&f.Parts[i], &f.Results[i]))
			}
		}
		returned++
	})
	w.Fetch(scan, func(f *Fetch) { want = m.expect(f, rnd); returned++ })
	for returned == 0 {
		change()
		w.sim.RunFor(300 * time.Millisecond)
	}
	if m.epoch++; err != nil || returned != 2 || !slices.Equal(got, want) {
		return fmt.Errorf("%d of 2 fetches returned (%w)\nsession: %q\n   scan: %q", returned, err, got, want)
	}
	f.Release()
	scan.Release()
	return nil
}

// playSessions runs a consumer's and a follower's session against the model. loseWakeUps plants the
// bug that the model exists to find.
func playSessions(t *testing.T, seed uint64, loseWakeUps bool) error {
	w, rnd := newWorld(t), sim.NewWorld(seed, sim.Options{}).Workload
	w.cfg.ReplicaLagMax = 0
	var parts []FetchPart
	var ids []byte
	for i := range byte(8) {
		w.create(fmt.Sprint(i), i+1, 1, 2)
		parts, ids = append(parts, part(fmt.Sprint(i), 0)), append(ids, i+1)
	}
	changeOne := func() {
		i := rnd.IntN(len(parts))
		p, _ := w.Partition(TopicPartition{Topic: parts[i].Topic})
		if loseWakeUps && rnd.Chance(0.1) {
			defer p.subscribers.n.Add(p.subscribers.n.Swap(0))
		}
		switch rnd.IntN(12) {
		case 0:
			w.DeleteRecords([]Deletion{{Partition: p, Offset: ToHighWatermark}}, 0, func([]Deletion) {})
		case 1:
			w.replay(change(ids[i], 2))
			w.replay(change(ids[i], 1))
		case 2:
			w.replay(removal(ids[i]))
			ids[i] += 8
			w.create(p.Topic, ids[i], 1, 2)
		default:
			w.produce(p.Topic, AcksLeader, 0, 1)
		}
	}
	var models []*scanModel
	for _, replica := range []int32{-1, 2} {
		models = append(models, &scanModel{w: w, replica: replica, parts: parts, named: parts, told: map[string][2]int64{}})
	}
	for round := range 300 { // longer than the retention check interval, which moves log starts too
		if rnd.Chance(0.3) {
			changeOne()
		}
		if err := models[rnd.IntN(2)].round(rnd, changeOne); err != nil {
			return fmt.Errorf("seed %d, round %d: %w", seed, round, err)
		}
	}
	return nil
}

func TestSessionsReturnWhatAFullScanWould(t *testing.T) {
	for seed := range uint64(30) {
		if err := playSessions(t, seed, false); err != nil {
			t.Fatal(err)
		}
	}
	if playSessions(t, 0, true) == nil {
		t.Error("the model does not notice lost wake-ups")
	}
}

// followerRound sends one fetch of broker 2, and returns the session id and the partitions read.
func (w *world) followerRound(id, epoch int32, parts ...FetchPart) (session int32, read int) {
	f := (&scanModel{w: w, replica: 2}).newFetch(parts, 1<<20, 1)
	if err := w.Sessions.Begin(f, SessionRequest{ID: id, Epoch: epoch}); err != nil {
		w.t.Fatal(err)
	}
	w.Fetch(f, func(f *Fetch) { session, _ = w.Sessions.Finish(f); read = len(f.Parts); f.Release() })
	w.sim.RunFor(2 * time.Second)
	return session, read
}

// An idle partition is not read, yet its follower counts as caught up until the next append.
func TestIdleFollowerStaysCaughtUp(t *testing.T) {
	w := newWorld(t)
	shrinks := 0
	w.Join(Peers{BrokerEpoch: func() int64 { return 1 }, AlterISR: func(ISRChange, func(ISRResult, error)) { shrinks++ }})
	p := w.create("t", 1, 1, 2)
	id, _ := w.followerRound(0, 0, part("t", 0))
	for epoch := int32(1); epoch <= 60; epoch++ {
		if _, read := w.followerRound(id, epoch); read > 0 && epoch > 1 && epoch <= 30 {
			t.Fatalf("round %d read an idle partition", epoch)
		}
		if epoch == 30 {
			w.produce("t", AcksLeader, 0, 1)
			p.removeLagging()
			p.advanceAndWake()
			if shrinks > 0 {
				t.Fatal("the first append after a quiet minute shrinks the ISR")
			}
		}
	}
	if shrinks == 0 {
		t.Error("a follower that fetches and never advances stays in the ISR")
	}
}

func TestAbandonedSessionUnsubscribes(t *testing.T) {
	w := newWorld(t)
	p := w.create("t", 1, 1)
	w.session(w.session(0, 0, 0, nil, part("t", 0)).id, 1, 0, nil)
	before := len(p.subscribers.list)
	w.produce("t", AcksLeader, 0, 1)
	w.produce("t", AcksLeader, 0, 1)
	if after := len(p.subscribers.list); before != 1 || after != 0 {
		t.Errorf("%d subscribers, and %d after two appends", before, after)
	}
}
