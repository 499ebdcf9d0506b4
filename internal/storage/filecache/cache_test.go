package filecache

import (
	"testing"

	"github.com/ottla-io/ottla/internal/storage/layout"
	"github.com/ottla-io/ottla/internal/storage/storagetest"
)

// Synced files are evicted before unsynced ones.
func TestUnsyncedFilesAreClosedLast(t *testing.T) {
	c := New(storagetest.RealFS(), 3)
	dir := t.TempDir()
	open := func(base int64) *File {
		f := new(File)
		f.Init(&SegmentName{c, dir, base}, layout.LogSuffix)
		if err := f.Touch(); err != nil {
			t.Fatal(err)
		}
		if err := f.Use(func(o *Handle) error { _, err := o.WriteAt([]byte("x"), 0); return err }); err != nil {
			t.Fatal(err)
		}
		return f
	}
	a, b, clean := open(1), open(2), open(3)
	if err := clean.Use((*Handle).Sync); err != nil {
		t.Fatal(err)
	}
	d := open(4)
	if a.handle == nil || b.handle == nil || d.handle == nil || clean.handle != nil {
		t.Errorf("open: %t %t %t, and the synced one %t", a.handle != nil, b.handle != nil, d.handle != nil, clean.handle != nil)
	}
	open(5)
	if n := c.Count(); n != 3 {
		t.Errorf("%d files are open", n)
	}
}
