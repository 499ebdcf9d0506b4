package storage_test

import (
	"errors"
	"testing"

	"github.com/ottla-io/ottla/internal/env/sim"
)

// A replica continues at its end offset, so an end above the truncation would skip the records that its source has in the gap.
func TestATruncationInAGapEndsAtItsOffset(t *testing.T) {
	for _, offset := range []int64{1, 5, 699, 700} {
		r := &recoveredLog{node: sim.NewWorld(1, sim.Options{}).NewNode("n"), batch: someBatch(t, []byte("value"))}
		err := r.node.FS().MkdirAll("/t-0", 0o755)
		r.open(t, r.node)
		if err := errors.Join(err, r.append(0, 0), r.append(700, 1), r.TruncateTo(offset)); err != nil {
			t.Fatal(err)
		}
		if end := r.EndOffset(); end != offset {
			t.Errorf("truncated to %d, the log ends at %d", offset, end)
		}
		if err := r.append(offset, 2); err != nil {
			t.Errorf("truncated to %d, the log refuses a record there: %v", offset, err)
		}
	}
}
