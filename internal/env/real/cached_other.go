//go:build !linux

package real

// isCached is false, which is safe: the read queues as if it needed the disk.
func (f *osFile) isCached(_, _ int64) bool { return false }

func supportsProbe(int) bool { return false }

func writesBlockReads(int) bool { return false }
