package beside

import (
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

const systemCallTracepoint = "/sys/kernel/tracing/events/raw_syscalls/sys_enter/id"

// CountSystemCalls returns how many system calls the nodes make while load runs. Counting slows them down a
// little. It needs root and a mounted tracefs.
func CountSystemCalls(nodes []*Node, load func() error) (calls uint64, err error) {
	text, err := os.ReadFile(systemCallTracepoint)
	if err != nil {
		return 0, errors.Join(errors.ErrUnsupported, err)
	}
	id, err := strconv.ParseUint(strings.TrimSpace(string(text)), 10, 64)
	if err != nil {
		return 0, err
	}
	var counters []*os.File
	for _, n := range nodes {
		threads, err := os.ReadDir(fmt.Sprintf("/proc/%d/task", n.cmd.Process.Pid))
		if err != nil {
			return 0, err
		}
		for _, thread := range threads {
			tid, _ := strconv.Atoi(thread.Name()) // the kernel names them by number
			event := unix.PerfEventAttr{Type: unix.PERF_TYPE_TRACEPOINT, Config: id, Bits: unix.PerfBitInherit}
			fd, err := unix.PerfEventOpen(&event, tid, -1, -1, unix.PERF_FLAG_FD_CLOEXEC)
			if errors.Is(err, unix.ESRCH) { // the thread has exited
				continue
			} else if err != nil {
				return 0, errors.Join(errors.ErrUnsupported, os.NewSyscallError("perf_event_open", err))
			}
			counter := os.NewFile(uintptr(fd), "system call counter")
			defer counter.Close()
			counters = append(counters, counter)
		}
	}
	if err := load(); err != nil {
		return 0, err
	}
	for _, counter := range counters {
		var count uint64
		if err := binary.Read(counter, binary.NativeEndian, &count); err != nil {
			return 0, err
		}
		calls += count
	}
	return calls, nil
}
