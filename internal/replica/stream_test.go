package replica

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/kerr"
	"github.com/ottla-io/ottla/internal/protocol"
)

// testStream is broker 2's end of a stream of topic t, which broker 1 leads.
type testStream struct {
	*world
	p         *Partition
	id, epoch int32
	pushes    []pushed
}

// pushed is a push. from and next are -1 if it has no partition.
type pushed struct {
	from, next int64
	err        int16
}

var ping = pushed{-1, -1, 0}

func (w *world) followerFetch(parts ...FetchPart) *Fetch {
	f := w.NewFetch()
	f.ReplicaID, f.ReplicaEpoch, f.Version, f.MaxBytes = 2, -1, 17, 10<<20
	f.Parts = append(f.Parts, parts...)
	return f
}

// newStream returns a stream that has timed its round trip as 50 ms, and has had its first seek.
func newStream(t *testing.T) *testStream {
	s := &testStream{world: newWorld(t), epoch: 1}
	s.replay(brokerRecord(1), brokerRecord(2))
	s.p = s.create("t", 1, 1, 2)
	f := s.followerFetch(s.at(0, 0))
	must(t, s.Sessions.Begin(f, SessionRequest{UsesIDs: true, Follower: true}))
	s.Fetch(f, func(f *Fetch) { s.id, _ = s.Sessions.Finish(f); f.Release() })
	must(t, s.update(1, 0, s.at(0, protocol.Seek)))
	s.expect(ping, pushed{0, 0, 0})
	must(t, s.update(1, 2))
	return s
}

func (s *testStream) at(offset int64, flags protocol.StreamFlags) FetchPart {
	p := part("t", offset)
	p.TopicID, p.StreamFlags = s.p.ID, flags
	return p
}

// update sends an update over a connection, and reports a number of pushes as received.
func (s *testStream) update(connection, received uint64, parts ...FetchPart) error {
	f := s.followerFetch(parts...)
	f.MaxWait = 500 * time.Millisecond
	r := &StreamRequest{StreamUpdate: protocol.StreamUpdate{Received: received}, Connection: connection, Send: s.onPush}
	if err := s.Sessions.Begin(f, SessionRequest{ID: s.id, Epoch: s.epoch, UsesIDs: true, Follower: true, Stream: r}); err != nil {
		f.Release()
		return err
	}
	s.epoch++
	s.Confirm(f)
	return nil
}

func (s *testStream) onPush(f *Fetch) {
	push := ping
	if _, tag := f.Push(); len(f.Results) > 0 {
		push.from, push.next = tag.Offsets(0)
		push.err = f.Results[0].Err
	}
	s.pushes = append(s.pushes, push)
	f.Release()
}

// expect lets 50 ms pass, and checks the pushes since its last call.
func (s *testStream) expect(want ...pushed) {
	s.t.Helper()
	if s.sim.RunFor(50 * time.Millisecond); !slices.Equal(s.pushes, want) {
		s.t.Errorf("the pushes are %v, want %v", s.pushes, want)
	}
	s.pushes = nil
}

func TestAStreamPushesAheadAndCommitsWhatIsConfirmed(t *testing.T) {
	s := newStream(t)
	first, second := s.produce("t", AcksAll, time.Minute, 2), s.produce("t", AcksAll, time.Minute, 3)
	s.expect(pushed{0, 2, 0}, pushed{2, 5, 0})
	must(t, s.update(1, 4)) // received, but not yet fsynced
	if first.times > 0 {
		t.Error("a write is acknowledged before the follower has confirmed it")
	}
	must(t, s.update(1, 4, s.at(2, 0)))
	if first.check(t, nil, 0); second.times > 0 || s.p.HighWatermark() != 2 {
		t.Errorf("after a confirmation of offset 2, the high watermark is %d", s.p.HighWatermark())
	}
	s.expect()
}

func TestAnErrorPausesAPartitionUntilItsNextSeek(t *testing.T) {
	s := newStream(t)
	must(t, s.update(1, 2, s.at(9, protocol.Seek)))
	s.expect(pushed{9, 9, kerr.OffsetOutOfRange.Code})
	s.produce("t", AcksLeader, 0, 2)
	s.expect()
	must(t, s.update(1, 3, s.at(0, protocol.Seek)))
	s.expect(pushed{0, 2, 0})
}

func TestAStreamEndsOnlyWithItsOwnConnection(t *testing.T) {
	s := newStream(t)
	if err := s.update(2, 2); !errors.Is(err, kerr.FetchSessionIdNotFound) {
		t.Errorf("an update on another connection gets %v", err)
	}
	s.Sessions.EndStream(s.id, 2)
	s.produce("t", AcksLeader, 0, 2)
	s.expect(pushed{0, 2, 0})
	s.Sessions.EndStream(s.id, 1)
	s.produce("t", AcksLeader, 0, 2)
	s.expect()
	if streams, bytes := s.StreamStats(); streams != 0 || bytes != 0 {
		t.Errorf("the leader still has %d streams with %d bytes in flight", streams, bytes)
	}
}

func TestAStreamTimesItsRoundTripAgainAndStopsForASilentFollower(t *testing.T) {
	s := newStream(t)
	s.sim.RunFor(5 * time.Second)
	s.produce("t", AcksLeader, 0, 2)
	s.expect()
	must(t, s.update(1, 2))
	s.expect(ping, pushed{0, 2, 0})
}

func TestManyUnawaitedWritesShareAPushUntilOneIsUrgent(t *testing.T) {
	const free = 8
	for name, urgent := range map[string]func(*testStream){
		"acks=all": func(s *testStream) { s.produce("t", AcksAll, time.Minute, 1) },
		"shutdown": func(s *testStream) { s.BeginShutdown(); s.produce("t", AcksLeader, 0, 1) },
		"coordinator": func(s *testStream) {
			_, err := (&CoordinatorLog{p: s.p}).AppendAsLeader(0, leaderBatch(0, 0, 1))
			must(t, err)
		},
	} {
		s := newStream(t)
		write := func(times int) {
			for range times {
				s.produce("t", AcksLeader, 0, 1)
			}
		}
		write(free + 3)
		if s.sim.RunFor(10 * time.Millisecond); len(s.pushes) != free {
			t.Errorf("the pushes are %v, want one for each of the first %d writes", s.pushes, free)
		}
		s.pushes = nil
		s.sim.RunFor(11 * time.Millisecond)
		write(2)
		s.sim.RunFor(time.Millisecond)
		urgent(s)
		want := []pushed{{free, free + 3, 0}, {free + 3, free + 6, 0}}
		if s.sim.RunFor(2 * time.Millisecond); !slices.Equal(s.pushes, want) {
			t.Errorf("%s: the later pushes are %v, want %v", name, s.pushes, want)
		}
	}
}
