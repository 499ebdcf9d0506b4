package inspect

import (
	"context"
	"math/rand/v2"
	"slices"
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

// written is a record or a marker as a page has to show it.
type written struct {
	offset    int64
	isAborted bool
}

// oddLog has gaps inside and between its batches, markers, aborted records and unordered times.
func oddLog(t *testing.T, random *rand.Rand) (_ *storage.Log, all []written) {
	cfg := storage.LogConfigFrom(storagetest.TopicSettings(storagetest.NodeSettings(t))("t"), time.Hour)
	cfg.SegmentBytes = 4000
	log, err := storage.OpenLog(real.New(real.Options{}), storage.LogOptions{
		Dir: t.TempDir(), TopicPartition: storage.TopicPartition{Topic: "t"}, Config: cfg, Clean: true, Compacted: true,
	})
	check(t, err)
	t.Cleanup(func() { check(t, log.Close()) })
	gap := func() int64 { return []int64{0, 0, 1, 40}[random.IntN(4)] }
	add := func(b *record.Builder) {
		b.SetLeaderEpoch(0)
		batch, err := b.Build()
		check(t, err)
		check(t, log.AppendAsFollower(batch))
	}
	for producer := range int64(40) {
		isTransaction, commits := random.IntN(3) == 0, random.IntN(2) == 0
		b := record.NewBuilder(log.EndOffset()+gap(), record.Compression(random.IntN(2)))
		if isTransaction {
			b.SetProducer(producer, 0, 0)
			b.SetTransactional()
		}
		for range []int{1, 1, 3, 30}[random.IntN(4)] {
			offset := b.NextOffset() + gap()
			b.AppendAt(offset, random.Int64N(1000), nil, []byte("v"))
			all = append(all, written{offset, isTransaction && !commits})
		}
		b.SetLastOffset(b.NextOffset() - 1 + gap())
		add(b)
		if isTransaction {
			all = append(all, written{offset: log.EndOffset() + gap()})
			b = record.NewBuilder(all[len(all)-1].offset, record.None)
			b.AppendEndTxn(0, producer, 0, record.EndTxn{Commit: commits})
			add(b)
		}
	}
	log.SetHighWatermark(log.EndOffset())
	check(t, log.AdvanceStart(random.Int64N(50)))
	return log, slices.DeleteFunc(all, func(w written) bool { return w.offset < log.StartOffset() })
}

func TestPagesReachEachRecordInBothDirections(t *testing.T) {
	for seed := range uint64(20) {
		log, want := oddLog(t, rand.New(rand.NewPCG(seed, 0)))
		read := func(at RecordRange) (p RecordPage, shown []written) {
			ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
			defer cancel()
			p, err := readPage(ctx, log, at)
			check(t, err)
			check(t, ctx.Err())
			for _, r := range p.Records {
				shown = append(shown, written{r.Offset, r.Note == "aborted"})
			}
			return p, shown
		}
		p, forwards := read(RecordRange{})
		for range want {
			if p.Next < p.HighWatermark {
				next, shown := read(RecordRange{Place: Place{Offset: p.Next}})
				p = next
				forwards = append(forwards, shown...)
			}
		}
		if !slices.Equal(forwards, want) || p.Next < p.HighWatermark {
			t.Fatalf("seed %d: the newer pages end at %d with %v, want %v", seed, p.Next, forwards, want)
		}
		p, backwards := read(RecordRange{Place: Place{Offset: -1}})
		for range want {
			if p.First > p.LogStart {
				next, shown := read(RecordRange{Before: p.First})
				p = next
				backwards = append(shown, backwards...)
			}
		}
		if !slices.Equal(backwards, want) || p.First > p.LogStart {
			t.Fatalf("seed %d: the older pages end at %d with %v, want %v", seed, p.First, backwards, want)
		}
		for before := log.StartOffset() + 1; before < log.HighWatermark(); before += 97 { // mostly inside a gap
			below := slices.DeleteFunc(slices.Clone(want), func(w written) bool { return w.offset >= before })
			if _, shown := read(RecordRange{Before: before}); !slices.Equal(shown, below[max(len(below)-RecordsPerPage, 0):]) {
				t.Fatalf("seed %d: the page before %d has %v", seed, before, shown)
			}
		}
	}
}
