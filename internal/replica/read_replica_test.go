package replica

import (
	"math"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/metadata"
)

// brokerIn is a broker of a rack that clients reach.
func brokerIn(id int32, rack string, change ...func(*metadata.RegisterBrokerRecord)) metadata.Record {
	r := metadata.NewRegisterBrokerRecord()
	r.BrokerId, r.BrokerEpoch, r.Fenced, r.Rack = id, 1, false, &rack
	r.EndPoints = []metadata.RegisterBrokerRecordBrokerEndpoint{{Name: "PLAINTEXT", Host: "b", Port: 9092}}
	for _, c := range change {
		c(r)
	}
	return r
}

func (w *world) consumeIn(rack string, version int16, offset int64) *fetched {
	f := w.NewFetch()
	f.ReplicaID, f.Version, f.Rack, f.Listener = -1, version, rack, "PLAINTEXT"
	f.MaxWait, f.MinBytes, f.MaxBytes = time.Second, 1, 1<<20
	f.Parts = append(f.Parts, part("t", offset))
	return w.read(f)
}

func TestConsumersAreSentToTheirRack(t *testing.T) {
	w, _ := newISRWorld(t)
	w.cfg.RackAware = true
	w.replay(brokerIn(1, "a"), brokerIn(2, "b"), brokerIn(3, "b"))
	createWithISR(w, 1, 2, 3)
	w.produce("t", AcksLeader, 0, 5)
	w.fetchAs(2, 1, 4)
	w.fetchAs(3, 1, 5)
	expect := func(what string, out *fetched, want int32) {
		t.Helper()
		if out.times != 1 || out.results[0].PreferredReplica != want || want >= 0 && (out.bytes[0] > 0 || out.results[0].HighWatermark != 4 || out.at != w.sim.Now()) {
			t.Errorf("%s: %+v, expected replica %d", what, out, want)
		}
	}
	expect("of two the one that is furthest", w.consumeIn("b", 11, 0), 3)
	expect("the leader's own rack", w.consumeIn("a", 11, 0), NoLeader)
	expect("a rack without replicas", w.consumeIn("c", 11, 0), NoLeader)
	expect("no rack", w.consumeIn("", 11, 0), NoLeader)
	expect("a client that knows nothing of it", w.consumeIn("b", 10, 0), NoLeader)
	expect("an offset that only one has", w.consumeIn("b", 11, 5), 3)
	w.replay(brokerIn(3, "b", func(r *metadata.RegisterBrokerRecord) { r.Fenced = true }))
	expect("the other one is fenced", w.consumeIn("b", 11, 0), 2)
	w.replay(change(1, -2, 1, 3))
	expect("nobody of the rack is in sync and there", w.consumeIn("b", 11, 0), NoLeader)
	w.replay(brokerIn(3, "b", func(r *metadata.RegisterBrokerRecord) { r.EndPoints[0].Name = "OTHER" }))
	expect("it does not listen where the client came in", w.consumeIn("b", 11, 0), NoLeader)
}

// A follower answers consumers up to the high watermark that it knows; what lies behind its log is out of range, and the consumer
// asks the leader.
func TestConsumersReadFromAFollower(t *testing.T) {
	w, p := following(t)
	must(t, p.AppendAsFollower(0, 0, answerOf(2, 0, leaderBatch(0, 0, 2), leaderBatch(2, 0, 3))))
	one := len(leaderBatch(0, 0, 2))
	if p.KnownHighWatermark(w.sim.Now()) != math.MaxInt64 {
		t.Error("it asks for high watermarks without readers")
	}
	w.consumeIn("b", 17, 0).check(t, 0, nil, 2, one)
	if high := p.KnownHighWatermark(w.sim.Now()); high != 2 {
		t.Errorf("with a reader it says that it knows the high watermark %d", high)
	}
	waits := w.consumeIn("b", 17, 2)
	if waits.times != 0 {
		t.Fatal("there was nothing to read")
	}
	w.consumeIn("b", 17, 6).check(t, 0, kerr.OffsetOutOfRange, -1, 0)
	w.consumeIn("b", 10, 0).check(t, 0, kerr.NotLeaderOrFollower, -1, 0)
	must(t, p.AppendAsFollower(0, 5, answerOf(5, 0)))
	waits.check(t, 0, nil, 5, len(leaderBatch(2, 0, 3)))
	w.sim.RunFor(recentConsumerWindow)
	if p.KnownHighWatermark(w.sim.Now()) != math.MaxInt64 {
		t.Error("it asks for high watermarks when the readers are gone")
	}
}

// While their metadata differs, a leader and a follower send a consumer to each other. The wait keeps that from spinning.
func TestAFollowerSendsAConsumerBackAfterTheWait(t *testing.T) {
	w, p := following(t)
	w.replay(change(1, -2, 2))
	expectSentBack := func(what string, out *fetched) {
		t.Helper()
		if out.times != 1 || out.results[0].PreferredReplica != 2 {
			t.Fatalf("%s: %+v", what, out)
		}
	}
	idle := w.consumeIn("b", 17, 0)
	if idle.times != 0 {
		t.Fatal("the fetch has not waited")
	}
	if p.KnownHighWatermark(w.sim.Now()) != 0 {
		t.Error("the follower asks for no high watermarks while a consumer waits")
	}
	w.sim.RunFor(2 * time.Second)
	expectSentBack("after the wait", idle)
	expectSentBack("beyond the log", w.consumeIn("b", 17, 5))

	woken := w.consumeIn("b", 17, 0)
	must(t, p.AppendAsFollower(0, 0, answerOf(2, 0, leaderBatch(0, 0, 2))))
	expectSentBack("records that trickle in keep no consumer", woken)
	w.consumeIn("b", 17, 0).check(t, 0, nil, 2, len(leaderBatch(0, 0, 2)))
}
