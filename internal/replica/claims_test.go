package replica

import (
	"errors"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
	"github.com/ottla-io/ottla/internal/uuid"
)

// A follower's fetch moves the high watermark and the ISR only if its offsets are plausible.
func TestInvalidFollowerFetches(t *testing.T) {
	w, asks := newISRWorld(t)
	p := createWithISR(w, 1, 2)
	w.replay(change(1, 1)) // leader epoch 1
	w.produce("t", AcksLeader, 0, 5)
	for name, c := range map[string]struct {
		replica int32
		epoch   int64
		change  func(*FetchPart)
		want    *kerr.Error
	}{
		"an offset behind the end": {2, 1, func(f *FetchPart) { f.Offset = 6 }, kerr.OffsetOutOfRange},
		"a negative offset":        {2, 1, func(f *FetchPart) { f.Offset = -1 }, kerr.OffsetOutOfRange},
		"an old leader epoch":      {2, 1, func(f *FetchPart) { f.CurrentLeaderEpoch = 0 }, kerr.FencedLeaderEpoch},
		"a coming leader epoch":    {2, 1, func(f *FetchPart) { f.CurrentLeaderEpoch = 2 }, kerr.UnknownLeaderEpoch},
		"another topic's id":       {2, 1, func(f *FetchPart) { f.TopicID = uuid.UUID{9} }, kerr.InconsistentTopicId},
		"not a replica":            {4, 1, func(*FetchPart) {}, kerr.NotLeaderOrFollower},
		"the leader itself":        {1, 1, func(*FetchPart) {}, kerr.NotLeaderOrFollower},
		"an epoch from the future": {2, 1, func(f *FetchPart) { f.LastFetchedEpoch = 7 }, kerr.OffsetOutOfRange},
		"a life that is over":      {2, 0, func(*FetchPart) {}, kerr.NotLeaderOrFollower},
	} {
		f := w.NewFetch()
		f.ReplicaID, f.ReplicaEpoch, f.Version, f.MaxBytes = c.replica, c.epoch, 17, 1<<20
		x := part("t", 5)
		c.change(&x)
		f.Parts = append(f.Parts, x)
		out := w.read(f)
		if out.times != 1 || out.results[0].Err != c.want.Code {
			t.Errorf("%s: answered %d times, %+v; expected %v", name, out.times, out.results, c.want)
		}
		p.expectLog(t, 0, 0, 5)
	}
	w.fetchAs(3, 1, 6)
	if len(asks.requests) > 0 {
		t.Errorf("%d changes of the ISR were asked for", len(asks.requests))
	}
}

// A follower appends a response completely or not at all, and an invalid one removes no records.
func TestInvalidAlterPartitionResponses(t *testing.T) {
	for name, d := range map[string]*protocol.FetchResponsePartitionData{
		"offsets that are here already": answerOf(9, 0, leaderBatch(3, 0, 3)),
		"offsets that go back":          answerOf(9, 0, leaderBatch(7, 0, 2), leaderBatch(5, 0, 1)),
		"a length below a header's":     answerOf(9, 0, append(make([]byte, 11), 1, 2, 3, 4, 5, 6)),
		"no batch at all":               answerOf(9, 0, make([]byte, 100)),
		"a start behind its own end":    answerOf(2, 1000),
	} {
		w, p := following(t)
		must(t, p.AppendAsFollower(0, 0, answerOf(4, 0, leaderBatch(0, 0, 5))))
		err := p.AppendAsFollower(0, 5, d)
		l := p.Log()
		if l.EndOffset() != 5 || l.HighWatermark() < 4 || l.HighWatermark() > 5 {
			t.Errorf("%s: %v; the log is committed up to %d and ends at %d", name, err, l.HighWatermark(), l.EndOffset())
		}
		if err == nil && len(d.Records) > 0 {
			t.Errorf("%s: taken", name)
		}
		w.sim.RunFor(time.Second)
		must(t, p.AppendAsFollower(0, 5, answerOf(6, 0, leaderBatch(5, 0, 1)))) // and it goes on
		if errors.Is(err, ErrNotFollowing) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
