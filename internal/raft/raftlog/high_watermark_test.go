package raftlog

import (
	"errors"
	"testing"

	"github.com/ottla-io/ottla/internal/env/sim"
)

func TestADamagedHighWatermarkCountsAsZero(t *testing.T) {
	n, want := sim.NewWorld(1, sim.Options{}).NewNode("n"), OffsetAndEpoch{Epoch: 19, Offset: 1890}
	for position := range int64(len(encodeHighWatermark(want))) {
		f := LoadHighWatermark(n.FS(), "/")
		if err := errors.Join(f.Store(want), f.Close()); err != nil {
			t.Fatal(err)
		}
		if got := LoadHighWatermark(n.FS(), "/").Stored(); got != want {
			t.Fatalf("read %v, want %v", got, want)
		}
		if err := n.Disk().Corrupt("/"+HighWatermarkName, position, 1); err != nil {
			t.Fatal(err)
		}
		if got := LoadHighWatermark(n.FS(), "/").Stored(); got.Offset != 0 {
			t.Errorf("read %v after damage at byte %d", got, position)
		}
	}
}
