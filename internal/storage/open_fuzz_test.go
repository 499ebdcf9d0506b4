package storage_test

import (
	"errors"
	"math"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/check"
	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/storagetest"
)

// FuzzOpenLog puts arbitrary bytes into a log's files. Opening must fail, or return a log that can
// be read, appended to, truncated, closed and reopened. The offline check must terminate too.
func FuzzOpenLog(f *testing.F) {
	dir := f.TempDir()
	withBatches(f, dir, 60)
	files := []string{"00000000000000000028.log", "00000000000000000028.index", "00000000000000000028.timeindex",
		"00000000000000000028.txnindex",
		"00000000000000000060.snapshot", layout.LeaderEpochFile, layout.PartitionMetadataFile}
	var seeds [7][]byte
	for i, name := range files {
		data, err := os.ReadFile(filepath.Join(dir, "t-0", name))
		if err != nil && !errors.Is(err, os.ErrNotExist) {
			f.Fatal(err)
		}
		seeds[i] = data
	}
	for _, flags := range []uint8{0, 1, 2, 3} {
		f.Add(seeds[0], seeds[1], seeds[2], seeds[3], seeds[4], seeds[5], seeds[6], flags, int64(30))
		f.Add(seeds[0][:200], seeds[1][:9], seeds[2][:13], []byte{0, 0, 1}, seeds[4][:11], []byte("0\n1\n"),
			[]byte{}, flags, int64(1000))
	}
	node := storagetest.NodeSettings(f)
	f.Fuzz(func(t *testing.T, log, index, times, txns, snapshot, epochs, metadata []byte, flags uint8, offset int64) {
		w := sim.NewWorld(1, sim.Options{})
		n := w.NewNode("n")
		run := func(fn func()) {
			done := false
			n.Do("step", func() { fn(); done = true })
			if w.RunUntil(time.Minute, func() bool { return done }); !done {
				t.Fatal("it does not end")
			}
		}
		run(func() {
			if err := n.FS().MkdirAll("/d/t-0", 0o755); err != nil {
				t.Fatal(err)
			}
			for i, data := range [][]byte{log, index, times, txns, snapshot, epochs, metadata} {
				if err := n.Disk().WriteFile("/d/t-0/"+files[i], data, 0o644); err != nil {
					t.Fatal(err)
				}
			}
			if _, err := check.Directory(n.FS(), "/d", check.Options{Found: func(check.Finding) {}}); err != nil {
				t.Fatal(err)
			}
		})
		o := storage.LogOptions{Dir: "/d/t-0", TopicPartition: storage.TopicPartition{Topic: "t", Partition: 0},
			Config: storage.LogConfigFrom(storagetest.TopicSettings(node)("t"), time.Hour), Clean: flags&1 != 0}
		if o.RecoveryPoint = max(offset, 0); flags&2 != 0 {
			o.StartOffset = o.RecoveryPoint
		}
		for range 2 {
			run(func() { useLog(t, n, o) })
			o.RecoveryPoint = 0
		}
	})
}

// useLog exercises a log as a broker does.
func useLog(t *testing.T, n *sim.Node, o storage.LogOptions) {
	t.Helper()
	l, err := storage.OpenLog(n, o)
	if err != nil {
		return
	}
	if l.StartOffset() > l.EndOffset() {
		t.Fatalf("a log from %d to %d", l.StartOffset(), l.EndOffset())
	}
	l.SetHighWatermark(l.EndOffset())
	for at := l.StartOffset(); at < l.EndOffset(); {
		s, err := l.Read(at, 1000, true, math.MaxInt64)
		if err != nil || s.Next <= at {
			s.Release()
			break // damage in a flushed segment, or the end of the log
		}
		if _, err := s.Bytes(); err != nil {
			t.Fatalf("read at %d: %v", at, err)
		}
		at = s.Next
		s.Release()
	}
	_, _, _ = l.OffsetForTimestamp(1_700_000_000_000)
	_, _, _ = l.MaxTimestamp()
	l.AbortedTxns(l.StartOffset(), l.EndOffset())
	if _, err := l.AppendAsLeader(someBatch(t, []byte("x")), 0, storage.AppendOptions{ProduceVersion: 9}); err == nil {
		_ = l.TruncateTo(l.EndOffset() - 1)
	}
	_ = l.Close()
}
