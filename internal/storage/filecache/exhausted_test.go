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
