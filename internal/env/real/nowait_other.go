//go:build !linux

package real

func wakeMonitor() {}
