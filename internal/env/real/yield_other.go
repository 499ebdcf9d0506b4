//go:build !linux

package real

import "runtime"

func yieldCPU() { runtime.Gosched() }
