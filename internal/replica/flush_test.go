package replica

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
)

// produceToAll sends one request with a record for each partition.
func (w *world) produceToAll(acks int16, partitions []*Partition, done func(*Append)) {
	a := w.NewAppend()
	a.Acks, a.Timeout = acks, time.Minute
	for _, p := range partitions {
		a.Entries = append(a.Entries, AppendEntry{Partition: p, Records: records(1)})
	}
	w.Append(a, done)
	w.sim.RunFor(10 * time.Millisecond) // fsyncs run in the background
}

// leading creates three partitions that broker 1 leads and broker 2 follows.
func leading(t *testing.T) (w *world, partitions []*Partition, parts []FetchPart) {
	w = newWorld(t)
	for i := range byte(3) {
		partitions, parts = append(partitions, w.create(fmt.Sprint(i), i+1, 1, 2)), append(parts, part(fmt.Sprint(i), 0))
	}
	return w, partitions, parts
}

func TestOneFetchRoundCarriesAllPartitionsOfARequest(t *testing.T) {
	w, partitions, parts := leading(t)
	id, _ := w.followerRound(0, 0, parts...)
	w.followerRound(id, 1)
	f := (&scanModel{w: w, replica: 2}).newFetch(nil, 1<<20, 1)
	must(t, w.Sessions.Begin(f, SessionRequest{ID: id, Epoch: 2}))
	bytes := 0
	w.Fetch(f, func(f *Fetch) { bytes = f.Bytes() })
	w.produceToAll(AcksLeader, partitions, func(*Append) {})
	if want := 3 * len(records(1)); bytes != want {
		t.Errorf("the parked fetch returned %d bytes, want %d", bytes, want)
	}
}

func TestISRCheckVisitsOnlyLaggingPartitions(t *testing.T) {
	w, partitions, parts := leading(t)
	var shrunk []string
	w.Join(Peers{BrokerEpoch: func() int64 { return 1 }, AlterISR: func(c ISRChange, _ func(ISRResult, error)) { shrunk = append(shrunk, c.Partition.Topic) }})
	w.followerRound(0, 0, parts...)
	w.sim.RunFor(time.Minute)
	if n := len(w.lagging.partitions); n != 0 {
		t.Fatalf("%d idle partitions are still checked", n)
	}
	w.produceToAll(AcksLeader, partitions[1:2], func(*Append) {})
	w.sim.RunFor(time.Minute)
	if fmt.Sprint(shrunk) != "[1]" {
		t.Errorf("shrunk the ISRs of %v, want only that of topic 1", shrunk)
	}
}

func TestLeaderFlushesBesideReplicationAndBeforeItsResponse(t *testing.T) {
	w, partitions, parts := leading(t)
	w.replay(setting("0", "flush.messages", "1"), setting("1", "flush.messages", "2"), setting("2", "flush.messages", "1"))
	durable := func() string {
		return fmt.Sprint(partitions[0].Log().RecoveryPoint(), partitions[1].Log().RecoveryPoint(), partitions[2].Log().RecoveryPoint())
	}
	var atFetch, atResponse string
	w.Fetch((&scanModel{w: w, replica: 2}).newFetch(parts, 1<<20, 1), func(*Fetch) { atFetch = durable() })
	w.produceToAll(AcksLeader, partitions, func(*Append) { atResponse = durable() })
	if atFetch != "0 0 0" || atResponse != "1 0 1" {
		t.Errorf("durable offsets: %q at the follower's response, %q at the producer's", atFetch, atResponse)
	}
}

func TestPipelinedRequestsShareAnFsync(t *testing.T) {
	w, partitions, _ := leading(t)
	w.replay(setting("0", "flush.messages", "1"))
	var durable []int64
	for range 3 {
		a := w.NewAppend()
		a.Acks, a.Entries = AcksLeader, append(a.Entries, AppendEntry{Partition: partitions[0], Records: records(1)})
		w.Append(a, func(*Append) { durable = append(durable, partitions[0].Log().RecoveryPoint()) })
	}
	if w.sim.RunFor(10 * time.Millisecond); fmt.Sprint(durable) != "[3 3 3]" {
		t.Errorf("durable offsets at the responses: %v, want 3 for each", durable)
	}
}

// A failed append whose records stay in the log is stored twice by its retry.
func TestANewEpochDuringAFlushFailsTheAppendOnlyIfItsRecordsMayBeGone(t *testing.T) {
	for name, c := range map[string]struct {
		during func(w *world, p *Partition)
		want   error
	}{
		"the same leader": {func(w *world, _ *Partition) { w.replay(change(1, 1, 1, 2)) }, nil},
		"a skipped epoch": {func(w *world, _ *Partition) { w.replay(change(1, 2, 1, 2), change(1, 1, 1, 2)) }, nil},
		"another leader":  {func(w *world, _ *Partition) { w.replay(change(1, 2, 1, 2)) }, kerr.NotLeaderOrFollower},
		"replaced records": {func(w *world, p *Partition) {
			w.replay(change(1, 2, 2))
			must(t, p.TruncateDiverged(1, 0, 0))
			must(t, p.AppendAsFollower(1, 0, answerOf(3, 0, leaderBatch(0, 1, 3))))
			w.replay(change(1, 1, 1))
		}, kerr.NotLeaderOrFollower},
	} {
		w, partitions, parts := leading(t)
		w.replay(setting("0", "flush.messages", "1"))
		w.Fetch((&scanModel{w: w, replica: 2}).newFetch(parts, 1<<20, 1), func(*Fetch) { c.during(w, partitions[0]) })
		err := errors.New("no response")
		w.produceToAll(AcksLeader, partitions, func(a *Append) { err = a.Entries[0].Err })
		if !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
	}
}

func TestLeaderChangeDuringAnotherPartitionsFlushFailsTheAppend(t *testing.T) {
	w, partitions, parts := leading(t)
	w.replay(setting("1", "flush.messages", "1"))
	w.Fetch((&scanModel{w: w, replica: 2}).newFetch(parts, 1<<20, 1), func(*Fetch) {
		w.replay(change(1, 2, 2))
		must(t, partitions[0].TruncateDiverged(1, 0, 0))
		must(t, partitions[0].AppendAsFollower(1, 0, answerOf(3, 0, leaderBatch(0, 1, 3))))
		w.replay(change(1, 1, 1))
	})
	var errs []error
	w.produceToAll(AcksAll, partitions[:2], func(a *Append) { errs = append(errs, a.Entries[0].Err, a.Entries[1].Err) })
	w.fetch(2, 0, 0, part("1", 1))
	if len(errs) != 2 || !errors.Is(errs[0], kerr.NotLeaderOrFollower) || errs[1] != nil {
		t.Errorf("got %v, want NOT_LEADER_OR_FOLLOWER for the truncated record and success for the other", errs)
	}
}

func TestLoweredHighWatermarkIsCheckpointed(t *testing.T) {
	w, p := following(t)
	must(t, p.AppendAsFollower(0, 0, answerOf(3, 0, leaderBatch(0, 0, 3))))
	w.sim.RunFor(6 * time.Second) // past replica.high.watermark.checkpoint.interval.ms
	if err := p.TruncateDiverged(0, 0, 0); !errors.Is(err, ErrSettingAside) {
		t.Fatalf("the truncation of committed records returns %v", err)
	}
	w.sim.RunFor(time.Second)
	must(t, p.TruncateDiverged(0, 0, 0))
	must(t, p.AppendAsFollower(0, 0, answerOf(0, 0, leaderBatch(0, 0, 3))))
	w.sim.RunFor(6 * time.Second)
	w.node.Kill()
	again := newTestManager(t, w.node.Restart(), "/logs", func(done func() bool) { w.sim.RunUntil(time.Second, done) })
	again.create("t", 1, 2, 1).expectHigh(t, 0)
}
