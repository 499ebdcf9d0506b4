package latency

import (
	"slices"
	"testing"
	"time"
)

func TestBuckets(t *testing.T) {
	for us := int64(0); us < 1<<32; us += 1 + us/50 {
		b := bucketOf(us)
		if up := upper(b); up < us || up > us+us/4 {
			t.Fatalf("%d µs are in bucket %d, which ends at %d", us, b, up)
		}
		if b > 0 && upper(b-1) >= us {
			t.Fatalf("%d µs are in bucket %d, but the one before ends at %d", us, b, upper(b-1))
		}
	}
	if b := bucketOf(1 << 62); b != buckets-1 {
		t.Errorf("the longest are in bucket %d", b)
	}
}

func TestSummary(t *testing.T) {
	var h Histogram
	ms := func(n int) time.Duration { return time.Duration(n) * time.Millisecond }
	look := func(now time.Duration) Summary { return h.Summarize(now, 0.5, 0.99, 1) }
	for n := 1; n <= 100; n++ {
		h.Observe(ms(n))
	}
	h.Observe(-time.Second)
	s := look(ms(1))
	if s.Count != 101 || s.SumMs != 5050 {
		t.Errorf("%d took %v", s.Count, s.SumMs)
	}
	for i, want := range []time.Duration{ms(50), ms(99), ms(100)} {
		if got := s.Quantiles[i]; got < want || got > want*5/4 {
			t.Errorf("quantile %d is %v, want about %v", i, got, want)
		}
	}
	// After one turn the old ones still count, after two only the new ones.
	h.Observe(ms(1))
	if got := look(turn).Quantiles[2]; got < ms(100) {
		t.Errorf("forgotten too early: %v", got)
	}
	h.Observe(ms(1))
	look(2 * turn)
	if got := look(3 * turn).Quantiles; !slices.Equal(got, []time.Duration{0, 0, 0}) {
		t.Errorf("nothing happened lately, and it is %v", got)
	}
	if got := look(3 * turn).Count; got != 103 {
		t.Errorf("%d since the start", got)
	}
}

// Each observation stands for one day of 100,000 waiting fetches.
func TestSumRisesForTenYears(t *testing.T) {
	const daily = 100_000 * 24 * time.Hour
	var h Histogram
	for day := 1.0; day <= 3650; day++ {
		h.Observe(daily)
		if ratio := h.Summarize(0).SumMs / (day * float64(daily.Milliseconds())); ratio < 0.999999 || ratio > 1.000001 {
			t.Fatalf("on day %v, the sum is %v times the time waited", day, ratio)
		}
	}
}
