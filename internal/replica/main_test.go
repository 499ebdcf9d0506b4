package replica

import (
	"testing"

	"github.com/ottla-io/ottla/internal/storage"
	"github.com/ottla-io/ottla/internal/storage/storagetest"
)

func TestMain(m *testing.M) {
	if !storagetest.RunsBenchmarks() {
		storage.EnableInvariantChecks()
	}
	m.Run()
}
