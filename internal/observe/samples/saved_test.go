package samples

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/uuid"
)

// stopped is three seconds into an interval, which ends at 1000 s on the monotonic clock.
var stopped = Clock{time.Unix(1_000_003, 0), 993 * time.Second}

func sampleOf(bytes int64) (Sample, []TopicTraffic) {
	return Sample{Elapsed: Interval, Traffic: Traffic{BytesIn: bytes}}, []TopicTraffic{{topicID(1), Traffic{BytesIn: bytes}}}
}

func savedAtStop() []byte {
	var r Ring
	for end, bytes := range []int64{100, 200, 30} {
		s, topics := sampleOf(bytes)
		r.Add(time.Duration(98+end)*Interval, s, topics)
	}
	return r.Encode("me", stopped)
}

func TestSamplesSurviveARestart(t *testing.T) {
	for _, c := range []struct {
		down, firstEnd time.Duration // the new process starts at 0 on its monotonic clock
		want           string
	}{
		{2 * time.Second, 5 * time.Second, "20s:100 10s:200 0s:34 "}, // both processes have a part of one interval
		{12 * time.Second, 5 * time.Second, "30s:100 20s:200 10s:30 0s:4 "},
		{time.Hour - 8*time.Second, 5 * time.Second, "59m50s:30 0s:4 "},
		{-18 * time.Second, 5 * time.Second, "0s:104 "}, // the clock was set back
	} {
		var r Ring
		started := Clock{Wall: stopped.Wall.Add(c.down)}
		if err := r.Restore(savedAtStop(), "me", started); err != nil {
			t.Fatal(err)
		}
		if _, _, ok := r.Newest(0); ok {
			t.Error("a sample of the earlier process counts as the present rate")
		}
		s, topics := sampleOf(4)
		r.Add(c.firstEnd, s, topics)
		var next Ring // of a third process
		now := Clock{started.Wall.Add(c.firstEnd), c.firstEnd}
		if err := next.Restore(r.Encode("me", now), "me", now); err != nil {
			t.Fatal(err)
		}
		for _, all := range [][]Sample{r.Read(now.Monotonic, uuid.Zero), r.Read(now.Monotonic, topicID(1)), next.Read(now.Monotonic, topicID(1))} {
			got := ""
			for _, s := range all {
				got += fmt.Sprintf("%v:%d ", s.Age, s.BytesIn)
			}
			if got != c.want {
				t.Errorf("after %v: got %q, want %q", c.down, got, c.want)
			}
		}
	}
}

func TestADamagedOrForeignFileIsIgnored(t *testing.T) {
	data := savedAtStop()
	var r Ring
	for size := range data {
		if r.Restore(data[:size], "me", stopped) == nil {
			t.Errorf("the first %d of %d bytes pass", size, len(data))
		}
	}
	flipped := slices.Clone(data)
	flipped[len(data)/2] ^= 1
	if r.Restore(flipped, "me", stopped) == nil || r.Restore(data, "another node", stopped) == nil || len(r.Read(stopped.Monotonic, uuid.Zero)) > 0 {
		t.Error("a damaged or foreign file passes")
	}
	if err := r.Restore(append(data, "the end of a longer file"...), "me", stopped); err != nil {
		t.Error(err)
	}
}

func TestAFullRingMakesASmallFile(t *testing.T) {
	var r Ring
	random := rand.New(rand.NewPCG(1, 2))
	for n := range Kept {
		topics := busyTopics(MaxTopics)
		for i := range topics {
			topics[i].Traffic = Traffic{random.Int64N(1e5), random.Int64N(1e8), random.Int64N(1e5), random.Int64N(1e8)}
		}
		r.Add(time.Duration(n)*Interval, Sample{Elapsed: Interval}, topics)
	}
	now := Clock{stopped.Wall, time.Hour - Interval}
	data := r.Encode("me", now)
	var next Ring
	if err := next.Restore(data, "me", now); err != nil || len(data) > 2<<20 || len(next.Read(now.Monotonic, uuid.Zero)) != Kept {
		t.Errorf("%d bytes: %v", len(data), err)
	}
}
