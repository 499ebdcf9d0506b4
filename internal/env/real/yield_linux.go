package real

import (
	"runtime"
	"syscall"
)

// yieldCPU lets other goroutines and threads run. It returns immediately if none is runnable.
func yieldCPU() {
	runtime.Gosched()
	_, _, _ = syscall.Syscall(syscall.SYS_SCHED_YIELD, 0, 0, 0)
}
