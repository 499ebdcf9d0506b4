//go:build !linux

package real

func (*osFile) readCached([]byte, int64) bool { return false }

func skipAccessTime(int, int) bool { return false }

func wakeMonitor() {}
