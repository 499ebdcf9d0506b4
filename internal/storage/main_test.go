package storage_test

import (
	"runtime/debug"
	"testing"

	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/storagetest"
)

// A simulated world is small and makes much garbage, so at the default the GC would hardly ever rest.
func TestMain(m *testing.M) {
	debug.SetGCPercent(600)
	debug.SetMemoryLimit(700 << 20)
	if !storagetest.RunsBenchmarks() {
		storage.EnableInvariantChecks()
	}
	m.Run()
}
