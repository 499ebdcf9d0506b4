package real

import (
	"runtime"
	"syscall"
)

// yieldCPU runs other goroutines and threads first. It returns at once if none is waiting.
func yieldCPU() {
	runtime.Gosched()
	_, _, _ = syscall.Syscall(syscall.SYS_SCHED_YIELD, 0, 0, 0)
}
