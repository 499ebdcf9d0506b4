package sim_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	envsim "github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/test/support/thorough"
)

// The tests of this file run a slow link or follower with a stream and with Fetch, and compare the two.

// besideFetch returns what measure finds with a stream, and with Fetch.
func besideFetch[T any](t *testing.T, measure func(r *streamRun) T) (streamed, fetched T) {
	return measure(newStreamRun(t, 0)), measure(newStreamRun(t, 0, withoutStreaming))
}

// setLink shapes both directions between the leader and broker 2.
func (r *streamRun) setLink(bytesPerSecond int, roundTrip time.Duration) {
	shape := envsim.Shape{BytesPerSecond: bytesPerSecond, Delay: roundTrip / 2}
	r.SetShape("b1", "b2", shape)
	r.SetShape("b2", "b1", shape)
}

// createMany adds the topics "t0" and so on.
func (r *streamRun) createMany(count int, replicas ...int32) (topics []string) {
	for i := range count {
		topics = append(topics, fmt.Sprint("t", i))
		r.create(topics[i], replicas)
	}
	return topics
}

// replicated returns the number of records that broker 2 has of the topics.
func (r *streamRun) replicated(topics []string) (records int64) {
	for _, topic := range topics {
		records += r.logEnd(2, topic)
	}
	return records
}

// runWithSlowWrites runs until done, or for limit. Broker 2 stands still for perWrite after each append to a topic.
func (r *streamRun) runWithSlowWrites(topic string, perWrite, limit time.Duration, done func() bool) time.Duration {
	began, end, follower := r.Now(), r.logEnd(2, topic), r.Broker(2).Machine
	r.RunUntil(limit, func() bool {
		if now := r.logEnd(2, topic); now > end {
			end = now
			follower.Freeze()
			r.After(perWrite, "end of a write", follower.Thaw)
		}
		return done()
	})
	return r.Now() - began
}

// The load never lets the stream run empty, and Fetch could carry it only with 12 partitions.
func TestASaturatedStreamAdaptsToALongerRoute(t *testing.T) {
	thorough.Only(t)
	const rate, recordBytes = 35_000_000, 500_000
	const pause = time.Second * recordBytes / rate
	for _, partitions := range []int{12, 1} {
		r := newStreamRun(t, 0)
		r.setLink(0, 2*time.Millisecond)
		topics := r.createMany(partitions, 1, 2)
		const records = 200
		for i := range records {
			if i == 20 {
				r.setLink(0, 80*time.Millisecond)
			}
			r.write(topics[i%partitions], "k", 1, recordBytes, func(time.Duration) {})
			r.RunFor(pause)
		}
		if lag := time.Duration(records-r.replicated(topics)) * pause; lag > 80*time.Millisecond {
			t.Errorf("with %d partitions, the follower is %s behind", partitions, lag)
		}
	}
}

func TestACopyToAFollowerWithSlowWritesIsAsFastAsFetch(t *testing.T) {
	const records = 800
	streamed, fetched := besideFetch(t, func(r *streamRun) time.Duration {
		r.setLink(0, 0)
		r.create("first", []int32{1, 2})
		r.create("t", []int32{1})
		r.fill("t", records, 16<<10, ownKey)
		r.assign("t", 1, 2)
		r.await("the start of the copy", 2*time.Second, func() bool { return r.logEnd(2, "t") > 0 })
		return r.runWithSlowWrites("t", 10*time.Millisecond, time.Minute, func() bool { return r.logEnd(2, "t") == records })
	})
	if streamed > fetched*21/20 {
		t.Errorf("the copy took %s, and %s with Fetch", streamed, fetched)
	}
}

// A push for each record would be more writes than the follower can make.
func TestSmallRecordsDoNotQueueAtAFollowerWithSlowWrites(t *testing.T) {
	streamed, fetched := besideFetch(t, func(r *streamRun) time.Duration {
		r.setLink(0, 2*time.Millisecond)
		r.create("t", []int32{1, 2})
		var times []time.Duration
		const records = 250
		for i := range records {
			r.After(time.Duration(i)*4*time.Millisecond, "write", func() {
				r.write("t", "k", -1, 100, func(d time.Duration) { times = append(times, d) })
			})
		}
		r.runWithSlowWrites("t", 20*time.Millisecond, time.Minute, func() bool { return len(times) == records })
		slices.Sort(times)
		return times[len(times)/2]
	})
	if streamed > fetched*11/10 {
		t.Errorf("the median write took %s, and %s with Fetch", streamed, fetched)
	}
}

// slowestSmallWrite gives each write its own connection, because one with slow responses takes its requests in turn.
func (r *streamRun) slowestSmallWrite(topic string, records int, pause time.Duration) time.Duration {
	var times []time.Duration
	for i := range records {
		r.writeOn(fmt.Sprint("producer", i), topic, "k", -1, 100, func(d time.Duration) { times = append(times, d) })
		r.RunFor(pause)
	}
	r.await("the last response", 10*time.Second, func() bool { return len(times) == records })
	return slices.Max(times)
}

func TestABacklogOnASlowLinkIsNoWorseThanWithFetch(t *testing.T) {
	type outcome struct{ slowestWrite, backlog time.Duration }
	for _, c := range []struct {
		partitions int
		areCopies  bool
		roundTrip  time.Duration
	}{{1, false, 2 * time.Millisecond}, {1, true, 80 * time.Millisecond}, {4, false, 80 * time.Millisecond}} {
		const records = 48
		streamed, fetched := besideFetch(t, func(r *streamRun) (o outcome) {
			r.setLink(2_000_000, c.roundTrip)
			r.create("small", []int32{1, 2})
			replicas := []int32{1, 2}
			if c.areCopies {
				replicas = replicas[:1]
			}
			topics := r.createMany(c.partitions, replicas...)
			began := r.Now()
			for i := range records {
				r.fill(topics[i%c.partitions], 1, 250_000, ownKey)
			}
			if c.areCopies {
				r.assign(topics[0], 1, 2)
			}
			o.slowestWrite = r.slowestSmallWrite("small", 20, 130*time.Millisecond)
			r.await("the end of the backlog", time.Minute, func() bool { return r.replicated(topics) == records })
			o.backlog = r.Now() - began
			return o
		})
		if streamed.slowestWrite > fetched.slowestWrite*21/20 || streamed.backlog > fetched.backlog*21/20 {
			t.Errorf("%+v: the slowest small write and the backlog took %v, and %v with Fetch", c, streamed, fetched)
		}
	}
}
