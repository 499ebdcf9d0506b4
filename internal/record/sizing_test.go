package record

import (
	"os"
	"os/exec"
	"testing"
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
	SizeForMemory(16 << 30)
	SizeForMemory(1 << 30)
	if encoders, large := zstdSlots.free.Load(), largeSlot.free.Load(); encoders != 128 || large != 16 {
		t.Errorf("%d zstd encoders and %d large batches may run at once, want 128 and 16", encoders, large)
	}
}
