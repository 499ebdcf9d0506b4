package search

import (
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/storagetest"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func openLog(t *testing.T) *storage.Log {
	cfg := storage.LogConfigFrom(storagetest.TopicSettings(storagetest.NodeSettings(t))("t"), time.Hour)
	cfg.SegmentBytes = 100_000
	log, err := storage.OpenLog(real.New(real.Options{}), storage.LogOptions{
		Dir: t.TempDir(), TopicPartition: storage.TopicPartition{Topic: "t"}, Config: cfg, Clean: true, Compacted: true,
	})
	check(t, err)
	t.Cleanup(func() { check(t, log.Close()) })
	return log
}

func appendBatch(t *testing.T, log *storage.Log, b *record.Builder) {
	b.SetLeaderEpoch(0)
	batch, err := b.Build()
	check(t, err)
	check(t, log.AppendAsFollower(batch))
	log.SetHighWatermark(log.EndOffset())
}

// fill writes batches of all codecs with the gaps of compaction, and returns the values by offset.
func fill(t *testing.T, log *storage.Log, random *rand.Rand, oddTimes bool) map[int64]string {
	values, ms := map[int64]string{}, int64(0)
	for range 30 {
		b := record.NewBuilder(log.EndOffset()+[]int64{0, 0, 3, 1e6}[random.IntN(4)], record.Compression(random.IntN(5)))
		for range []int{1, 2, 10, 70}[random.IntN(4)] {
			ms += random.Int64N(5)
			if oddTimes {
				ms = random.Int64N(20) - 1
			}
			offset := b.NextOffset() + random.Int64N(2)
			values[offset] = fmt.Sprint(strings.Repeat("x", random.IntN(2000)), random.IntN(100))
			b.AppendAt(offset, ms, nil, []byte(values[offset]))
		}
		appendBatch(t, log, b)
	}
	check(t, log.AdvanceStart(5))
	return values
}

// allPages reads the logs as if two brokers led them.
func allPages(t *testing.T, logs []*storage.Log, wanted Scan, pause func() bool) (hits []Hit) {
	before := slices.Repeat([]int64{Newest}, len(logs))
	for more := true; more; {
		scans := slices.Repeat([]Scan{wanted}, 2)
		for i := range logs {
			scans[i%2].Positions = append(scans[i%2].Positions, Position{Partition: int32(i), Before: before[i]})
		}
		for i := range scans {
			for !scans[i].Ended() {
				scans[i] = Step(scans[i], func(p int32) (*storage.Log, error) { return logs[p], nil }, pause)
			}
		}
		page := Merge(scans)
		hits = append(hits, page.Hits...)
		more = false
		for i, p := range page.Positions {
			if p.Error != "" {
				t.Fatal(p.Error)
			}
			before[i] = p.Before
			more = more || p.HasMore()
		}
	}
	return hits
}

func TestPagesHaveEachMatchOnce(t *testing.T) {
	for seed := range uint64(4) {
		random, oddTimes := rand.New(rand.NewPCG(seed, 0)), seed%2 == 1
		logs, values := []*storage.Log{openLog(t)}, []map[int64]string{nil} // one stays empty
		for i := range 3 {
			logs = append(logs, openLog(t))
			values = append(values, fill(t, logs[i+1], random, oddTimes))
		}
		for _, text := range []string{"", "7", "x42", "absent"} {
			for _, maxBytes := range []int64{1, 1 << 30} {
				name := fmt.Sprintf("seed %d, text %q, %d bytes", seed, text, maxBytes)
				hits := allPages(t, logs, Scan{Text: []byte(text), UntilMs: Newest, MaxBytes: maxBytes}, func() bool { return random.IntN(3) == 0 })
				if !oddTimes && maxBytes > 1 && !slices.IsSortedFunc(hits, func(a, b Hit) int { return int(b.Timestamp - a.Timestamp) }) {
					t.Errorf("%s: the newest is not first", name)
				}
				got := make([][]int64, len(logs))
				for _, h := range slices.Backward(hits) {
					got[h.Partition] = append(got[h.Partition], h.Offset)
					if !strings.Contains(string(h.Value.Bytes), text) {
						t.Fatalf("%s: the excerpt is %q", name, h.Value.Bytes)
					}
				}
				for i, log := range logs {
					if want := matching(values[i], log.StartOffset(), text); !slices.Equal(got[i], want) {
						t.Fatalf("%s: partition %d has %v, want %v", name, i, got[i], want)
					}
				}
			}
		}
	}
}

func TestTheLateScanHasWhatATimeLeavesOut(t *testing.T) {
	never := func() bool { return false }
	for seed := range uint64(4) {
		logs := []*storage.Log{openLog(t)}
		fill(t, logs[0], rand.New(rand.NewPCG(seed, 0)), seed > 0)
		all := allPages(t, logs, Scan{UntilMs: Newest, MaxBytes: 1 << 30}, never)
		for _, untilMs := range []int64{0, 9, 17, 300, 1e9} {
			var want, got []int64
			for _, h := range all {
				if h.Timestamp <= untilMs {
					want = append(want, h.Offset)
				}
			}
			for _, isLate := range []bool{true, false} {
				for _, h := range allPages(t, logs, Scan{UntilMs: untilMs, IsLate: isLate, MaxBytes: 50_000}, never) {
					got = append(got, h.Offset)
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("seed %d, up to %d: got %v, want %v", seed, untilMs, got, want)
			}
		}
	}
}

func matching(values map[int64]string, start int64, text string) (offsets []int64) {
	for offset, value := range values {
		if offset >= start && strings.Contains(value, text) {
			offsets = append(offsets, offset)
		}
	}
	slices.Sort(offsets)
	return offsets
}

func TestOnlyTheFirstBatchExceedsTheBudget(t *testing.T) {
	log := openLog(t)
	for offset := range int64(4) {
		b := record.NewBuilder(offset, record.None)
		b.Append(1, nil, make([]byte, 40_000))
		appendBatch(t, log, b)
	}
	never := func() bool { return false }
	for maxBytes, want := range map[int64]int{1000: 1, 50_000: 1, 100_000: 2} {
		s := Scan{UntilMs: Newest, MaxBytes: maxBytes, Positions: []Position{{Before: Newest}}}
		s = Step(s, func(int32) (*storage.Log, error) { return log, nil }, never)
		if len(s.Hits) != want || s.Complete || !s.Ended() {
			t.Errorf("a budget of %d bytes: %d hits in %d bytes, complete: %t", maxBytes, len(s.Hits), s.Bytes, s.Complete)
		}
		if hits := allPages(t, []*storage.Log{log}, Scan{UntilMs: Newest, MaxBytes: maxBytes}, never); len(hits) != 4 {
			t.Errorf("a budget of %d bytes: %d hits on all pages", maxBytes, len(hits))
		}
	}
}

func TestMissingRecordsAreExplained(t *testing.T) {
	log := openLog(t)
	for _, offset := range []int64{0, 2, 4, 5} {
		b := record.NewBuilder(offset, record.None)
		b.Append(1, nil, fmt.Append(nil, "value-", offset))
		appendBatch(t, log, b)
	}
	log.SetHighWatermark(5)
	check(t, log.AdvanceStart(1))
	path := filepath.Join(log.Dir(), "00000000000000000000.log")
	stored, err := os.ReadFile(path)
	check(t, err)
	check(t, os.WriteFile(path, []byte(strings.Replace(string(stored), "value-4", "damaged", 1)), 0o600))
	for offset, want := range map[int64]string{0: "deleted", 3: "Compaction", 4: "cannot be opened", 5: "waits for replication", 6: "does not exist yet"} {
		if d, err := Describe(log, offset); err != nil || !strings.Contains(d.Missing, want) {
			t.Errorf("offset %d: %q, %v", offset, d.Missing, err)
		}
	}
	hits := allPages(t, []*storage.Log{log}, Scan{Text: []byte("value"), UntilMs: Newest, MaxBytes: 1 << 20}, func() bool { return false })
	if len(hits) != 2 || hits[0].Unreadable == "" || hits[1].Offset != 2 {
		t.Errorf("the hits are %+v", hits)
	}
}
