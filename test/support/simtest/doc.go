// Package simtest has what the simulated tests of several packages share: clients that are written as sequential
// code, the workloads of transactions and share groups, nuisances that never end, and the runs of a mirror and of tiered storage.
//
// Called by the external tests of sim, mirror, backup, tiered and coordinator, which import it and sim with a dot.
//
// Never has a test of its own.
package simtest

import (
	"runtime/debug"
	"testing"

	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/storagetest"
)

// Main is the TestMain of such tests. A simulated world is small and makes much garbage, so at the default the GC
// would hardly ever rest.
func Main(m *testing.M) {
	debug.SetGCPercent(600)
	debug.SetMemoryLimit(700 << 20)
	if !storagetest.RunsBenchmarks() {
		storage.EnableInvariantChecks()
	}
	m.Run()
}
