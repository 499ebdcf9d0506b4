package serve

import (
	"log/slog"
	"math"
	"os"
	"runtime/debug"

	"github.com/KimMachineGun/automemlimit/memlimit"

	"github.com/ottla-io/ottla/internal/env/real"
	"github.com/ottla-io/ottla/internal/server"
)

// heapPercent is the part of a container's memory that the Go runtime may use. The rest is for
// socket buffers, the binary and the page cache.
const heapPercent = 75

// adoptResources finds out what the process may use. It sets Go's memory limit from that of the
// container, unless GOMEMLIMIT is set.
func adoptResources(log *slog.Logger) server.Resources {
	memory := debug.SetMemoryLimit(-1)
	if limit, err := memlimit.FromCgroup(); err == nil && limit > 0 && limit < uint64(memory) {
		memory = int64(limit)
		if os.Getenv("GOMEMLIMIT") == "" {
			heap := memory / 100 * heapPercent
			debug.SetMemoryLimit(heap)
			log.Info("Set the Go memory limit from the container's", "containerBytes", memory, "limitBytes", heap)
		}
	}
	if physical, err := memlimit.FromSystem(); err == nil {
		memory = min(memory, int64(physical))
	}
	if memory == math.MaxInt64 {
		memory = 0
	}
	return server.Resources{MemoryBytes: memory, OpenFiles: real.OpenFileLimit()}
}
