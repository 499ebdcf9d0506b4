package recent

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/record"
)

// batchAt returns a batch of two records.
func batchAt(t *testing.T, offset int64, value []byte) record.Batch {
	t.Helper()
	b := record.NewBuilder(offset, record.None)
	b.Append(0, nil, value)
	b.Append(0, nil, value)
	batch, err := b.Build()
	if err != nil {
		t.Fatal(err)
	}
	return slices.Clone(batch)
}

func TestRead(t *testing.T) {
	var tail Tail
	pool := new(Pool)
	a, b, c := batchAt(t, 10, []byte("a")), batchAt(t, 12, []byte("b")), batchAt(t, 14, []byte("c"))
	for _, batch := range []record.Batch{a, b, c} {
		tail.Add(pool, batch, 0)
	}
	for name, read := range map[string]struct {
		offset, upTo int64
		maxBytes     int
		now          time.Duration
		want         []byte
		next         int64
	}{
		"all":                    {10, 16, chunkBytes, maxAge, slices.Concat(a, b, c), 16},
		"from within a batch":    {13, 16, chunkBytes, 0, slices.Concat(b, c), 16},
		"up to a high watermark": {12, 14, len(b), 0, b, 14},
		"too early":              {9, 16, chunkBytes, 0, nil, 0},
		"the log has more":       {14, 18, chunkBytes, 0, nil, 0},
		"nothing":                {14, 14, chunkBytes, 0, nil, 0},
		"too large":              {12, 14, len(b) - 1, 0, nil, 0},
		"too old":                {10, 16, chunkBytes, maxAge + 1, nil, 0},
	} {
		got, ok := tail.Read(read.offset, read.upTo, read.maxBytes, read.now)
		if ok != (read.want != nil) || !bytes.Equal(got.Bytes, read.want) || got.Next != read.next {
			t.Errorf("%s: %d bytes up to offset %d, want %d up to %d", name, len(got.Bytes), got.Next, len(read.want), read.next)
		}
	}
}

// More logs than chunks append, truncate and read, and some readers keep their regions.
func TestRegionsAreTheLogsBytes(t *testing.T) {
	type log struct {
		Tail
		batches [][]byte
	}
	type reader struct {
		Region
		want []byte
	}
	r, pool := rand.New(rand.NewPCG(1, 2)), new(Pool)
	logs, hits := make([]log, 2*len(pool.chunks)), 0
	var held []reader
	for step := range 50_000 {
		l := &logs[r.IntN(1+r.IntN(len(logs)))]
		switch n := len(l.batches); r.IntN(8) {
		case 0:
			l.Drop()
			l.batches = l.batches[:r.IntN(n+1)]
		case 1, 2, 3:
			from := max(n-1-r.IntN(3), 0)
			if region, ok := l.Read(2*int64(from), 2*int64(n), chunkBytes, 0); ok {
				hits, held = hits+1, append(held, reader{region, slices.Concat(l.batches[from:]...)})
			}
		default:
			l.batches = append(l.batches, batchAt(t, 2*int64(n), bytes.Repeat([]byte{byte(step)}, r.IntN(maxBatchBytes*5/8))))
			l.Add(pool, l.batches[n], 0)
		}
		if len(held) > 500 {
			if !bytes.Equal(held[0].Bytes, held[0].want) {
				t.Fatalf("step %d: a region differs from the log's batches", step)
			}
			held[0].Pin.Unpin()
			held = held[1:]
		}
	}
	if hits < 1000 {
		t.Errorf("only %d reads have found their batches", hits)
	}
}

func TestMemoryFollowsTheLogs(t *testing.T) {
	pool := new(Pool)
	allocated := func() (total int) {
		for i := range pool.chunks {
			total += cap(pool.chunks[i].bytes)
		}
		return total
	}
	var tail Tail
	for i := range int64(100) {
		tail.Add(pool, batchAt(t, 2*i, make([]byte, 1000)), 0)
	}
	if got := allocated(); got != chunkBytes {
		t.Errorf("one log takes %d bytes, want %d", got, chunkBytes)
	}
	tail.Drop()
	if got := allocated(); got != 0 {
		t.Errorf("a closed log takes %d bytes", got)
	}
}

func TestMixedSizesAllocateNothing(t *testing.T) {
	var tail Tail
	pool := new(Pool)
	small, large := batchAt(t, 0, nil), batchAt(t, 2, make([]byte, maxBatchBytes))
	if n := testing.AllocsPerRun(100, func() {
		tail.Add(pool, small, 0)
		tail.Add(pool, large, 0)
	}); n > 0 {
		t.Errorf("two appends make %v allocations", n)
	}
}
