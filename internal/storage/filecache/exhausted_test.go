package filecache

import (
	"testing"

	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/storage/layout"
)

func TestExhaustedWhileReadersPinTooManyFiles(t *testing.T) {
	c := New(real.New(real.Options{}).FS(), 2)
	var pinned []*Handle
	for base := range int64(3) {
		var f File
		f.Init(&SegmentName{Files: c, Dir: t.TempDir(), Base: base}, layout.OffsetIndexSuffix)
		h, err := f.Acquire()
		if err != nil {
			t.Fatal(err)
		}
		if pinned = append(pinned, h); c.Exhausted() != (base == 2) {
			t.Errorf("exhausted with %d pinned files: %t", base+1, c.Exhausted())
		}
	}
	if pinned[0].Unpin(); c.Exhausted() || c.Count() != 2 {
		t.Errorf("%d files are open after one was released", c.Count())
	}
}

// The hand visits each file of the ring twice for each file that is opened, so the ring must not keep the pinned files.
func TestTheHandDoesNotRevisitPinnedFiles(t *testing.T) {
	const limit, files = 5, 50
	c, dir := New(real.New(real.Options{}).FS(), limit), t.TempDir()
	var pinned []*Handle
	for base := range int64(files) {
		f := new(File)
		f.Init(&SegmentName{Files: c, Dir: dir, Base: base}, layout.OffsetIndexSuffix)
		h, err := f.Acquire()
		if err != nil {
			t.Fatal(err)
		}
		pinned = append(pinned, h)
	}
	if len(c.ring) > 1 || c.Count() != files {
		t.Errorf("the ring has %d of %d open files", len(c.ring), c.Count())
	}
	if err := pinned[0].owner.End(); err != nil || c.Count() != files-1 {
		t.Errorf("%d files count as open after a parked one has ended: %v", c.Count(), err)
	}
	for _, h := range pinned {
		h.Unpin()
	}
	if c.Exhausted() || c.Count() != limit || c.parked != 0 {
		t.Errorf("without a reader, %d files are open and %d are parked", c.Count(), c.parked)
	}
}
