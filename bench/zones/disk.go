package zones

import (
	"sync/atomic"
	"time"
)

// Disk gives the fsync and fdatasync calls of processes a fixed duration. It intercepts them with
// seccomp, so reads and writes use the real file system. Concurrent calls overlap,
// as on a network disk with a deep queue. By default a delayed call flushes nothing: never use it for real data.
//
// The zero Disk passes the calls on to the file system.
type Disk struct {
	// FsyncRate, if it is set before Do, limits how many fsyncs each call of Do may begin in a second.
	FsyncRate int64
	// Flushes, if it is set before Do, passes each fsync on to the file system after its delay.
	Flushes bool

	fsync, fsyncs atomic.Int64
}

// Fsyncs returns how many fsyncs have begun.
func (d *Disk) Fsyncs() int64 { return d.fsyncs.Load() }

// SetFsync sets the duration, also for running processes. 0 passes the calls on to the file system.
func (d *Disk) SetFsync(duration time.Duration) { d.fsync.Store(int64(duration)) }
