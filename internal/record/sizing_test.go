package record

import (
	"os"
	"os/exec"
	"sync"
	"testing"

	"github.com/klauspost/compress/zstd"
)

// The slots are sized when the process starts, so the test runs itself with more cores.
func TestSlotsGrowWithTheMachine(t *testing.T) {
	if os.Getenv("GOMAXPROCS") != "128" {
		t.Setenv("GOMAXPROCS", "128")
		if out, err := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$").CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
		return
	}
	best := zstdEncoders[zstd.SpeedBestCompression]
	SizeForMemory(768 << 20)
	var producers sync.WaitGroup
	for range 48 {
		producers.Go(func() {
			if _, err := Compress(nil, make([]byte, 1000), Zstd, 10); err != nil {
				t.Error(err)
			}
		})
	}
	producers.Wait()
	if encoders, batches := len(best.idle), batchSlots.free.Load(); encoders > 2 || batches != 10 {
		t.Errorf("a small container has %d of the largest encoders and %d open batches, want at most 2 and 10", encoders, batches)
	}
	SizeForMemory(16 << 30)
	SizeForMemory(1 << 30)
	if encoders, large := zstdEncoders[zstd.SpeedDefault].slots.free.Load(), largeSlot.free.Load(); encoders != 128 || large != 16 {
		t.Errorf("%d zstd encoders and %d large batches may run at once, want 128 and 16", encoders, large)
	}
}
