package storage_test

import (
	"errors"
	"io/fs"
	"path/filepath"
	"slices"
	"testing"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/storage"
)

// shrinkFS lists the fsyncs of files and the truncations that do not extend them, each with the file's extension.
type shrinkFS struct {
	env.FS
	calls *[]string
}

func (f shrinkFS) Open(name string, flag int, perm fs.FileMode) (env.File, error) {
	file, err := f.FS.Open(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return shrinkFile{file, f.calls}, nil
}

type shrinkFile struct {
	env.File
	calls *[]string
}

func (f shrinkFile) Truncate(size int64) error {
	if old, _ := f.Size(); size <= old {
		*f.calls = append(*f.calls, "truncate "+filepath.Ext(f.Name()))
	}
	return f.File.Truncate(size)
}

func (f shrinkFile) Sync() error {
	*f.calls = append(*f.calls, "sync "+filepath.Ext(f.Name()))
	return f.File.Sync()
}

// XFS writes all dirty pages of a file before it truncates that, and blocks its readers meanwhile.
func TestARollLeavesItsTruncationsToTheFlush(t *testing.T) {
	node, batch := sim.NewWorld(1, sim.Options{}).NewNode("n"), someBatch(t, make([]byte, 5000))
	options := withSegmentsOf(4*len(batch) + 100)
	options.Config.Preallocate = true
	var calls []string
	err := node.FS().MkdirAll("/t-0", 0o755)
	l, openErr := storage.OpenLog(wrappedEnv{node, shrinkFS{node.FS(), &calls}}, options)
	if err := errors.Join(err, openErr); err != nil {
		t.Fatal(err)
	}
	for range 5 {
		if _, err := l.AppendAsLeader(slices.Clone(batch), 0, storage.AppendOptions{ProduceVersion: 9}); err != nil {
			t.Fatal(err)
		}
	}
	if len(l.Segments()) != 2 || len(calls) > 0 {
		t.Fatalf("the appends leave %d segments after %q", len(l.Segments()), calls)
	}
	want := []string{"sync .log", "truncate .index", "truncate .timeindex", "truncate .log", "sync .index", "sync .timeindex"}
	if err := l.Flush(); err != nil || !slices.Equal(calls[:min(len(calls), len(want))], want) {
		t.Errorf("the flush calls %q: %v", calls, err)
	}
}

// Tiered storage uploads the index files as they are, and a crash must not end the log below an uploaded segment.
func TestASegmentIsFlushedAndTrimmedBeforeItsUpload(t *testing.T) {
	g := newGappedLog(t, 1)
	sealed, err := g.SealedAt(0)
	g.must(err)
	files, err := g.OpenSealed(sealed)
	g.must(err)
	defer files.Close()
	if files.Times.Size() != 12 || g.RecoveryPoint() < sealed.Next {
		t.Errorf("a time index with one entry has %d bytes, and the recovery point is %d", files.Times.Size(), g.RecoveryPoint())
	}
}
