package index

import (
	"io/fs"
	"log/slog"
	"testing"

	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/storage/filecache"
)

// interruptedFS runs a function once, at the start of the next read or fsync.
type interruptedFS struct {
	env.FS
	meanwhile, duringSync func()
}

type interruptedFile struct {
	env.File
	fsys *interruptedFS
}

func (i *interruptedFS) Open(name string, flag int, perm fs.FileMode) (env.File, error) {
	f, err := i.FS.Open(name, flag, perm)
	return interruptedFile{f, i}, err
}

func (f interruptedFile) ReadAt(b []byte, at int64) (int, error) {
	if meanwhile := f.fsys.meanwhile; meanwhile != nil {
		f.fsys.meanwhile = nil
		meanwhile()
	}
	return f.File.ReadAt(b, at)
}

func TestAnIndexChangesWhileALookupWaitsForTheDisk(t *testing.T) {
	for name, c := range map[string]struct {
		change func(x *Offsets) error
		want   int64
	}{
		"an append":    {func(x *Offsets) error { return x.MaybeAdd(5000, 50_000) }, 700},
		"a truncation": {func(x *Offsets) error { return x.Truncate(100) }, 99},
		"a discard":    {(*Offsets).Discard, 0},
	} {
		fsys, x := &interruptedFS{FS: real.New(real.Options{Logger: slog.New(slog.DiscardHandler)}).FS()}, new(Offsets)
		x.Init(&filecache.SegmentName{Files: filecache.New(fsys, 10), Dir: t.TempDir()})
		x.Limit(1 << 20)
		for offset := int64(1); offset < 1000; offset++ {
			if err := x.MaybeAdd(offset, 10*offset); err != nil {
				t.Fatal(err)
			}
		}
		fsys.meanwhile = func() {
			if !x.mu.TryLock() {
				t.Fatal("the lookup reads under the lock")
			}
			x.mu.Unlock()
			if err := c.change(x); err != nil {
				t.Error(err)
			}
		}
		if got, _, err := x.LookupAs(env.ConsumerRead, 700); err != nil || got.Offset != c.want {
			t.Errorf("after %s, the lookup finds %v: %v", name, got, err)
		}
		if err := x.Close(); err != nil {
			t.Error(err)
		}
	}
}
