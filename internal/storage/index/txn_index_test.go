package index

import (
	"errors"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/storage/filecache"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/storagetest"
)

func TestTxnIndexAgainstList(t *testing.T) {
	fsys := storagetest.RealFS()
	for seed := range uint64(50) {
		r := rand.New(rand.NewPCG(seed, 3))
		path := filepath.Join(t.TempDir(), layout.OffsetName(100, layout.TxnIndexSuffix))
		x, err := openTxnIndex(fsys, path, 100)
		if err != nil {
			t.Fatal(err)
		}
		var list []TxnEntry
		marker := int64(100)
		for range 60 {
			switch r.IntN(8) {
			case 0:
				to := marker - int64(r.IntN(10))
				list = slices.DeleteFunc(list, func(e TxnEntry) bool { return e.Last >= to })
				if err := x.Truncate(to); err != nil {
					t.Fatal(err)
				}
			case 1:
				if err := x.Close(); err != nil {
					t.Fatal(err)
				}
				if x, err = openTxnIndex(fsys, path, 100); err != nil {
					t.Fatal(err)
				}
			default:
				marker += 1 + int64(r.IntN(4))
				e := TxnEntry{int64(r.IntN(3)), marker - int64(r.IntN(8)), marker, marker + 1 - int64(r.IntN(3))}
				if err := x.Append(e); err != nil {
					t.Fatal(err)
				}
				list = append(list, e)
			}
			from := 90 + int64(r.IntN(int(marker-80)))
			to := from + int64(r.IntN(20))
			got, done := x.Collect(nil, from, to)
			var want []AbortedTxn
			wantDone := false
			for _, e := range list {
				if e.Last >= from && e.First < to {
					want = append(want, AbortedTxn{e.ProducerID, e.First})
				}
				if wantDone = e.LastStable >= to; wantDone {
					break
				}
			}
			if !slices.Equal(got, want) || done != wantDone {
				t.Fatalf("seed %d: aborted in [%d, %d): %v %t, want %v %t", seed, from, to, got, done, want, wantDone)
			}
		}
		if err := x.Close(); err != nil {
			t.Fatal(err)
		}
	}
}

// The file's bytes equal Kafka's, and every kind of damage is detected.
func TestTxnIndexFile(t *testing.T) {
	fsys := storagetest.RealFS()
	path := filepath.Join(t.TempDir(), layout.OffsetName(5, layout.TxnIndexSuffix))
	x, err := openTxnIndex(fsys, path, 5)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := os.Stat(path); err == nil {
		t.Error("the file is there although nothing was aborted")
	}
	for _, e := range []TxnEntry{{7, 6, 11, 12}, {7, 13, 15, 12}} {
		if err := x.Append(e); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(x.Sync(), x.Close()); err != nil {
		t.Fatal(err)
	}
	good, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	kafkas, err := os.ReadFile("testdata/kafka.txnindex")
	if err != nil || !slices.Equal(good, kafkas) {
		t.Errorf("% x, %v\nKafka wrote % x", good, err, kafkas)
	}
	for _, c := range []struct {
		name   string
		damage func(b []byte) []byte
	}{
		{"cut", func(b []byte) []byte { return b[:40] }},
		{"garbage behind", func(b []byte) []byte { return append(b, 1, 2, 3) }},
		{"of a newer version", func(b []byte) []byte { b[1] = 1; return b }},
		{"zeros", func(b []byte) []byte { return make([]byte, len(b)) }},
		{"markers that do not rise", func(b []byte) []byte { return append(b, b...) }},
		{"begins behind its end", func(b []byte) []byte { b[17] = 200; return b }},
	} {
		if err := env.WriteFileAtomic(fsys, path, c.damage(slices.Clone(good)), 0o644); err != nil {
			t.Fatal(err)
		}
		x, err := openTxnIndex(fsys, path, 5)
		var damage *layout.DamageError
		if !errors.As(err, &damage) || len(x.entries) != 0 {
			t.Errorf("%s: %d entries, %v", c.name, len(x.entries), err)
		}
	}
	path = filepath.Join(filepath.Dir(path), layout.OffsetName(12, layout.TxnIndexSuffix))
	if err := env.WriteFileAtomic(fsys, path, good, 0o644); err != nil {
		t.Fatal(err)
	}
	if _, err := openTxnIndex(fsys, path, 12); err == nil {
		t.Error("a marker below the segment's base is taken")
	}
}

// openTxnIndex reads the transaction index of the segment with that base.
func openTxnIndex(fsys env.FS, path string, base int64) (*Txns, error) {
	x := new(Txns)
	x.Init(&filecache.SegmentName{Files: filecache.New(fsys, 0), Dir: filepath.Dir(path), Base: base})
	return x, x.Load()
}

func FuzzTxnIndex(f *testing.F) {
	const entry = "\x00\x00\x00\x00\x00\x00\x00\x00\x00\x07\x00\x00\x00\x00\x00\x00\x00\x06\x00\x00\x00\x00\x00\x00\x00\x0b\x00\x00\x00\x00\x00\x00\x00\x0c"
	name := layout.OffsetName(5, layout.TxnIndexSuffix)
	storagetest.FuzzFile(f, name, []string{"", entry, entry + entry, entry[:33]},
		func(t *testing.T, fsys env.FS, dir string, data []byte) {
			x, err := openTxnIndex(fsys, filepath.Join(dir, name), 5)
			if err == nil && len(x.entries)*TxnEntrySize != len(data) || err != nil && len(x.entries) > 0 {
				t.Errorf("%d entries of %d bytes, %v", len(x.entries), len(data), err)
			}
		})
}
