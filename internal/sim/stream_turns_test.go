package sim_test

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/test/support/thorough"
)

// newBurstRun returns a stream on a link of 10 MiB/s whose topics "large0" and so on have been written at twice
// that rate. The topic "small" is empty.
func newBurstRun(t *testing.T, topics, records, recordBytes int) *streamRun {
	const linkRate = 10 << 20
	r := newStreamRun(t, linkRate)
	for i := range topics {
		r.create(fmt.Sprint("large", i), []int32{1, 2})
	}
	r.create("small", []int32{1, 2})
	for range records {
		for i := range topics {
			r.fill(fmt.Sprint("large", i), 1, recordBytes, ownKey)
			r.RunFor(time.Second * time.Duration(recordBytes) / linkRate / 2)
		}
	}
	return r
}

func TestSteadySmallWritesDoNotWaitForTheTurnsOfManyBursts(t *testing.T) {
	thorough.Only(t)
	// In the second case, the bursts have as few unsent records as the small partition, and may be extras too.
	for _, c := range []struct{ topics, records, recordBytes int }{{16, 12, 512 << 10}, {240, 1, 256 << 10}} {
		r := newBurstRun(t, c.topics, c.records, c.recordBytes)
		// One turn of all takes at least 0.8 s.
		if slowest := slices.Max(r.latencies("small", 20, 100*time.Millisecond)); slowest > 500*time.Millisecond {
			t.Errorf("a small write took %s beside %d bursts", slowest, c.topics)
		}
		for i := range c.topics {
			r.await("the end of each burst", 10*time.Second, func() bool { return r.logEnd(2, fmt.Sprint("large", i)) == int64(c.records) })
		}
	}
}

// One turn of all takes 2.3 s.
func TestOffsetsDoNotWaitForTheTurnsOfManyBursts(t *testing.T) {
	const topics = 40
	r := newBurstRun(t, topics, 5, 600<<10)
	r.fill("small", 100, 2000, ownKey)
	r.await("the commit of many small records", 600*time.Millisecond, func() bool { return r.replica(1, "small").HighWatermark() == 100 })
	committed := map[string]int64{}
	for i := range topics {
		topic := fmt.Sprint("large", i)
		committed[topic] = r.replica(1, topic).HighWatermark()
	}
	r.await("a push with the high watermark", 500*time.Millisecond, func() bool { return r.replica(2, "small").HighWatermark() == 100 })
	r.RunFor(600 * time.Millisecond)
	for topic, want := range committed {
		if got := r.replica(2, topic).HighWatermark(); got < want {
			t.Errorf("after a probe, the follower's high watermark of %s is %d, want at least %d", topic, got, want)
		}
	}
}

// Each push starts with a small partition that has waited for longer than the copy.
func TestSmallWritesDoNotStarveACopyWithLargeBatches(t *testing.T) {
	thorough.Only(t)
	const topics, records = 400, 60
	r := newStreamRun(t, 0)
	r.create("large", []int32{1})
	for i := range topics {
		r.create(fmt.Sprint("small", i), []int32{1, 2})
	}
	r.fill("large", records, 100<<10, ownKey)
	for i := range topics + 1280 {
		if i == topics {
			r.assign("large", 1, 2)
		}
		r.write(fmt.Sprint("small", i%topics), "k", 1, 10, func(time.Duration) {})
		r.RunFor(500 * time.Microsecond)
	}
	if got := r.logEnd(2, "large"); got != records {
		t.Errorf("after 16 round trips, the copy has %d of %d batches", got, records)
	}
}
