package storage_test

import (
	"bytes"
	"slices"
	"testing"

	"github.com/ottla-io/ottla/internal/config"
	"github.com/ottla-io/ottla/internal/env"
	"github.com/ottla-io/ottla/internal/env/sim"
	"github.com/ottla-io/ottla/internal/storage/storagetest"
)

func TestSavedTailSurvivesAPowerCut(t *testing.T) {
	node := storagetest.NodeSettings(t)
	for seed := range thirtySeeds {
		if err := cutPowerAfterSaveTail(seed, node, func(e env.Env) env.Env { return e }); err != nil {
			t.Error(err)
		}
	}
}

func cutPowerAfterSaveTail(seed uint64, node *config.Node, wrap func(env.Env) env.Env) error {
	h := newHistory(seed, node, sim.DiskFaults{}, wrap)
	h.openCrashes = 0
	h.reopen()
	for range 20 {
		h.appendAsLeader()
	}
	tail := h.content[len(h.content)/2:]
	var path string
	var err error
	h.do(func() { path, err = h.l.SaveTail(tail[0].BaseOffset()) })
	if err != nil {
		return err
	}
	want := slices.Concat(tail...)
	h.node.Crash()
	h.restartIfDead()
	h.do(func() {
		got, err := env.ReadFile(h.node.FS(), path)
		if !bytes.Equal(got, want) {
			h.fail("%s differs from the saved batches: %d of %d bytes, error %v", path, len(got), len(want), err)
		}
	})
	return h.broken
}
