package record

import "sync/atomic"

var unshared atomic.Bool

// StopSharing makes the package share nothing that can block, for the rest of the process: it no
// longer reuses zstd codecs, which contain channels, or waits for decompression slots. The runtime
// ends a process that uses a channel or wakes a goroutine of another testing/synctest bubble.
func StopSharing() { unshared.Store(true) }
