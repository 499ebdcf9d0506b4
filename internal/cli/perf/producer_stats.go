package perf

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/ottla-io/ottla/internal/duration"
)

// tally sums up acknowledged records.
type tally struct {
	began                        time.Time
	records, bytes, sumMs, maxMs int64
	byMs                         map[int64]int64 // records by latency
}

func newTally(began time.Time) *tally { return &tally{began: began, byMs: map[int64]int64{}} }

func (t *tally) add(ms int64, bytes int) {
	t.records, t.bytes, t.sumMs, t.maxMs = t.records+1, t.bytes+int64(bytes), t.sumMs+ms, max(t.maxMs, ms)
	t.byMs[ms]++
}

func (t *tally) percentile(share float64) int64 {
	rank := int64(share * float64(t.records))
	for _, ms := range slices.Sorted(maps.Keys(t.byMs)) {
		if rank -= t.byMs[ms]; rank < 0 {
			return ms
		}
	}
	return 0
}

// text is the start of a report line, with so many decimals for the rate and for the latencies.
func (t *tally) text(what string, rateDigits, digits int) string {
	seconds := time.Since(t.began).Seconds()
	return fmt.Sprintf("%d %s sent, %.*f records/sec (%.2f MB/sec), %.*f ms avg latency, %.*f ms max latency", t.records, what,
		rateDigits, float64(t.records)/seconds, float64(t.bytes)/mebibyte/seconds, digits, float64(t.sumMs)/float64(max(t.records, 1)), digits, float64(t.maxMs))
}

func (t *tally) summary(what string) string {
	return fmt.Sprintf("%s, %d ms 50th, %d ms 95th, %d ms 99th, %d ms 99.9th.", t.text(what, 6, 2), t.percentile(0.5), t.percentile(0.95), t.percentile(0.99), t.percentile(0.999))
}

// producerStats prints the progress and the summary of a run.
type producerStats struct {
	out      io.Writer
	interval time.Duration
	warmup   int64

	mu                    sync.Mutex
	window, total, steady *tally // steady is nil during the warm-up, and without one
}

func newProducerStats(out io.Writer, s *settings) *producerStats {
	if n := s.flag("warmup-records"); n > 0 {
		fmt.Fprintf(out, "Warmup first %d records. Steady state results will print after the complete test summary.\n", n)
	}
	return &producerStats{
		out: out, interval: duration.Millis(s.flag("reporting-interval")), warmup: s.flag("warmup-records"),
		window: newTally(time.Now()), total: newTally(time.Now()),
	}
}

func (s *producerStats) add(index int64, sent time.Time, bytes int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := time.Now()
	ms := now.Sub(sent).Milliseconds()
	s.total.add(ms, bytes)
	if s.warmup > 0 && index >= s.warmup {
		if s.steady == nil {
			s.steady = newTally(sent)
			fmt.Fprintln(s.out, "In steady state.")
		}
		s.steady.add(ms, bytes)
	}
	if s.window.add(ms, bytes); now.Sub(s.window.began) >= s.interval {
		fmt.Fprintln(s.out, s.window.text("records", 1, 1)+".")
		s.window = newTally(now)
	}
}

func (s *producerStats) printSummary() {
	s.mu.Lock()
	defer s.mu.Unlock()
	fmt.Fprintln(s.out, s.total.summary("records"))
	if s.steady != nil {
		fmt.Fprintln(s.out, s.steady.summary("steady state records"))
	}
}

func (s *producerStats) acknowledged() int64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.total.records
}
