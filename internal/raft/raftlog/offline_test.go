package raftlog

import (
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/metadata"
	"github.com/ottla-io/ottla/internal/raft/codec"
	"github.com/ottla-io/ottla/internal/raft/snapshot"
	"github.com/ottla-io/ottla/internal/record"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

// countingFS counts the reads of its files, and their bytes.
type countingFS struct {
	env.FS
	reads, bytes int
}

func (c *countingFS) Open(name string, flag int, mode fs.FileMode) (env.File, error) {
	f, err := c.FS.Open(name, flag, mode)
	if err != nil {
		return nil, err
	}
	return countingFile{f, c}, nil
}

type countingFile struct {
	env.File
	fs *countingFS
}

func (f countingFile) ReadAt(b []byte, at int64) (int, error) {
	n, err := f.File.ReadAt(b, at)
	f.fs.reads++
	f.fs.bytes += n
	return n, err
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// idleLog writes NoOpRecords up to end, and a snapshot below the last three.
func idleLog(t *testing.T, e env.Env, end int64) (dir string) {
	dir = Dir(t.TempDir())
	segments, err := OpenSegments(e, dir, SegmentOptions{SegmentBytes: 1 << 30, SegmentMs: 1 << 40})
	must(t, err)
	value, err := metadata.AppendRecord(nil, metadata.NewNoOpRecord(), 0)
	must(t, err)
	var batches []byte
	for offset := range end {
		b := record.NewBuilder(offset, record.None)
		b.SetLeaderEpoch(1)
		b.Append(offset, nil, value)
		batches, err = b.AppendTo(batches)
		must(t, err)
	}
	must(t, segments.AppendAsFollower(batches))
	must(t, segments.Close())
	w, err := snapshot.Create(e.FS(), dir, snapshot.ID{EndOffset: end - 3, Epoch: 1}, snapshot.Header{},
		snapshot.WriterOptions{MaxBatchBytes: 1000, Clock: func() int64 { return 0 }})
	must(t, err)
	must(t, w.Freeze())
	must(t, w.Close())
	return dir
}

func TestReadStoredSkipsWhatTheSnapshotCovers(t *testing.T) {
	const end = 20_000
	e := real.New(real.Options{})
	dir := idleLog(t, e, end)
	indexPath := filepath.Join(dir, layout.OffsetName(0, layout.OffsetIndexSuffix))
	check := func(index string, maxBytes int) {
		fsys := &countingFS{FS: e.FS()}
		var offsets []int64
		must(t, ReadStored(fsys, dir, func(b codec.Batch) { offsets = append(offsets, b.BaseOffset) }))
		if !slices.Equal(offsets, []int64{end - 3, end - 2, end - 1}) || fsys.reads > 100 || fsys.bytes > maxBytes {
			t.Errorf("with %s index: got offsets %v from %d reads of %d bytes", index, offsets, fsys.reads, fsys.bytes)
		}
	}
	check("an intact", 10_000)
	must(t, os.WriteFile(indexPath, bytes.Repeat([]byte{0, 0, 0, 9}, 2), 0o644))
	check("a damaged", 2<<20)
	must(t, os.WriteFile(indexPath, []byte{0, 0, 0, 9, 0, 0x15, 0xf8, 0xb8}, 0o644)) // the last batch as offset 9
	check("a stale", 2<<20)
	must(t, os.Remove(indexPath))
	check("no", 2<<20)
}

type countingEnv struct {
	env.Env
	fs *countingFS
}

func (e countingEnv) FS() env.FS { return e.fs }

// A follower truncates its log after a failover.
func TestTruncationDoesNotReadTheHistory(t *testing.T) {
	const end = 20_000
	e := real.New(real.Options{})
	fsys := &countingFS{FS: e.FS()}
	segments, err := OpenSegments(countingEnv{e, fsys}, idleLog(t, e, end), SegmentOptions{SegmentBytes: 1 << 30, SegmentMs: 1 << 40})
	must(t, err)
	defer segments.Close()
	fsys.bytes = 0
	must(t, segments.TruncateTo(end-1))
	if int64(fsys.bytes) > segments.Size()/10 {
		t.Errorf("removing one record has read %d of %d bytes", fsys.bytes, segments.Size())
	}
}
