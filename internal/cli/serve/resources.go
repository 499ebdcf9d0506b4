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
	memory, container := memoryLimits()
	if container > 0 && os.Getenv("GOMEMLIMIT") == "" {
		heap := container / 100 * heapPercent
		debug.SetMemoryLimit(heap)
		log.Info("Set the Go memory limit from the container's", "containerBytes", container, "limitBytes", heap)
	}
	return server.Resources{MemoryBytes: memory, OpenFiles: real.OpenFileLimit()}
}

// Memory returns the bytes from which a node in this process would derive its limits.
func Memory() int64 {
	memory, _ := memoryLimits()
	return server.Resources{MemoryBytes: memory}.Memory()
}

// memoryLimits returns the smallest of Go's limit, the container's and the machine's memory, or 0 if none is
// known. container is 0 unless its limit is below Go's.
func memoryLimits() (memory, container int64) {
	memory = debug.SetMemoryLimit(-1)
	if limit, err := memlimit.FromCgroup(); err == nil && limit > 0 && limit < uint64(memory) {
		container = int64(limit)
		memory = container
	}
	if physical, err := memlimit.FromSystem(); err == nil {
		memory = min(memory, int64(physical))
	}
	if memory == math.MaxInt64 {
		memory = 0
	}
	return memory, container
}
