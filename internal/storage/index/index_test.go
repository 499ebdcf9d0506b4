package index

import (
	"encoding/binary"
	"log/slog"
	"math/rand/v2"
	"testing"

	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/storage/filecache"
)

// A search finds its entry from any first guess, both in the file and in the buffer.
func TestIndexSearch(t *testing.T) {
	files := filecache.New(real.New(real.Options{Logger: slog.New(slog.DiscardHandler)}).FS(), 10)
	r := rand.New(rand.NewPCG(1, 2))
	for _, n := range []int{0, 1, 2, bufferedEntries, bufferedEntries + 1, searchBlock*5 + 7, 1000} {
		x := new(Offsets)
		x.Init(&filecache.SegmentName{Files: files, Dir: t.TempDir(), Base: 0})
		x.Limit(OffsetEntrySize * (n + 1))
		offsets := []int64{}
		for last := int64(0); len(offsets) < n; {
			last += 1 + r.Int64N(3)
			offsets = append(offsets, last)
			if err := x.MaybeAdd(last, 10*last); err != nil {
				t.Fatal(err)
			}
		}
		want := -1
		for offset := int64(0); offset < int64(3*n+3); offset++ {
			if want+1 < n && offsets[want+1] == offset {
				want++
			}
			for _, guess := range []int{-100, 0, want - searchBlock, want, want + searchBlock/2, n - 1, n + 100} {
				var e [OffsetEntrySize]byte
				got, err := x.search(e[:], guess, func(e []byte) bool { return int64(binary.BigEndian.Uint32(e)) <= offset })
				if err != nil {
					t.Fatal(err)
				}
				if got != want || want >= 0 && x.Parse(e[:]) != (OffsetEntry{offsets[want], 10 * offsets[want]}) {
					t.Fatalf("%d entries: for offset %d, guessing %d, entry %d (%v) was found, not %d",
						n, offset, guess, got, x.Parse(e[:]), want)
				}
			}
		}
		if err := x.Close(); err != nil {
			t.Fatal(err)
		}
	}
}
