//go:build !linux

package real

// wakeMonitor does nothing. Only Linux uses raw system calls, which leave the Go runtime's monitor
// thread asleep.
func wakeMonitor() {}
