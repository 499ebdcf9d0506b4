package isr

import (
	"testing"
	"time"
)

// joinBelowMinISR lets a follower fetch once a second, from 1,000 records behind. It returns when the follower may
// join, and what it then lacks. The partition gets records once in each turn of seconds. The follower is silent from
// second 10 to silentTo.
func joinBelowMinISR(written, copied int64, turn, silentTo int, returnEpoch int8) (second int, lacked int64) {
	var brokers registrations
	in := Input{MinISR: 2, LagMax: 29500 * time.Millisecond, Brokers: brokers} // it ends between two fetches
	var tracker Tracker
	tracker.Apply(State{Replicas: []int32{1, 2}, ISR: []int32{1}, ELR: []int32{2}, Leader: 1}, in)
	in.LogEnd = 1000
	var offset int64
	for second = 1; second < 1000; second++ {
		in.Now = time.Duration(second) * time.Second
		if second >= 10 && second < silentTo {
			in.LogEnd += 100
			brokers[2].epoch = returnEpoch
			in.Brokers = brokers
			continue
		}
		in.LogEnd += written
		tracker.OnFetch(Fetch{Follower: 2, BrokerEpoch: brokers.Epoch(2), Offset: offset, SentTo: offset, LeaderEnd: in.LogEnd}, in)
		if tracker.MayJoin(2, in) {
			break
		}
		if second%turn == 0 {
			offset = min(offset+copied, in.LogEnd)
		}
	}
	return second, in.LogEnd - offset
}

func TestBelowMinISRAFollowerJoinsOnceLevelOrOutrun(t *testing.T) {
	for _, c := range []struct {
		name            string
		written, copied int64
		turn, silentTo  int
		returnEpoch     int8
		second          int
		lacked          int64
	}{
		{name: "no load", copied: 10, second: 101},
		{name: "steady load", written: 5, copied: 10, second: 201, lacked: 5},
		{name: "outrun", written: 11, copied: 10, second: 31, lacked: 1041},
		{name: "outrun between rare turns", written: 1, copied: 10, turn: 40, second: 31, lacked: 1031},
		{name: "away for longer than the lag time", copied: 10, silentTo: 50, second: 541},
		{name: "restarted", copied: 10, silentTo: 20, returnEpoch: 1, second: 211},
	} {
		second, lacked := joinBelowMinISR(c.written, c.copied, max(c.turn, 1), c.silentTo, c.returnEpoch)
		if second != c.second || lacked != c.lacked {
			t.Errorf("%s: joined after %d s and lacked %d records, want %d s and %d", c.name, second, lacked, c.second, c.lacked)
		}
	}
}

// An outrun follower leaves the ISR at the next check of its lag. Consumers must not wait for the lag time again.
func TestAnOutrunFollowerRejoinsAtOnce(t *testing.T) {
	for _, c := range []struct {
		name    string
		seconds int   // in the ISR
		copied  int64 // in each of them
		rejoins bool
	}{
		{name: "still outrun", seconds: 10, copied: 10, rejoins: true},
		{name: "outrun for another lag time", seconds: 40, copied: 10, rejoins: true},
		{name: "gaining for a lag time", seconds: 40, copied: 12},
		{name: "caught up in between", seconds: 10, copied: 500},
	} {
		in := Input{MinISR: 2, LagMax: 30 * time.Second, Brokers: registrations{}}
		var tracker Tracker
		tracker.Apply(State{Replicas: []int32{1, 2}, ISR: []int32{1}, Leader: 1}, in)
		in.LogEnd = 1000
		var offset int64
		fetchFor := func(seconds int, copied int64) {
			for range seconds {
				in.Now += time.Second
				offset = min(offset+copied, in.LogEnd)
				in.LogEnd += 11
				tracker.OnFetch(Fetch{Follower: 2, BrokerEpoch: in.Brokers.Epoch(2), Offset: offset, SentTo: offset, LeaderEnd: in.LogEnd}, in)
			}
		}
		accept := func(change *Change) {
			tracker.OnResponse(change, Result{PartitionEpoch: change.PartitionEpoch + 1, ISR: change.ISR}, nil, in.Now)
		}
		fetchFor(31, 10)
		accept(tracker.Expand(2))
		fetchFor(c.seconds, c.copied)
		accept(tracker.Shrink(2))
		fetchFor(1, 1)
		if got := tracker.MayJoin(2, in); got != c.rejoins {
			t.Errorf("%s: may join is %t", c.name, got)
		}
	}
}
