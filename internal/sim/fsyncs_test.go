package sim_test

import (
	"testing"

	. "github.com/ottla-io/ottla/internal/sim"
)

// Families choose their subject by seed%n, and each subject needs seeds with and without fsyncs.
func TestHalfOfEachSubjectHasFsyncs(t *testing.T) {
	t.Setenv("OTTLA_SIM_FSYNCS", "")
	const seeds = 100
	for step := uint64(1); step <= 20; step++ {
		for first := range step {
			flushed, growing := 0, 0
			for i := range uint64(seeds) {
				f := DrawFsyncs(first + i*step)
				if f.JournalBytes > 0 {
					flushed++
				}
				if f.JournalBytes > f.JournalFixedBytes {
					growing++
				}
			}
			if flushed < 40 || flushed > 60 || growing == 0 || growing == flushed {
				t.Errorf("from seed %d in steps of %d: %d of %d seeds have fsyncs, and %d journals can grow", first, step, flushed, seeds, growing)
			}
		}
	}
}
