package zones

import (
	"errors"
	"fmt"
	"runtime"
	"slices"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// Do calls f on a thread that uses the disk. So do the processes that f starts, and their children.
func (d *Disk) Do(f func() error) error {
	return onOwnThread(func() error {
		listener, err := d.intercept()
		if err != nil {
			return err
		}
		go d.serve(listener)
		return f()
	})
}

// intercept installs the seccomp filter on this thread, and returns the descriptor that
// receives its notifications.
func (d *Disk) intercept() (int, error) {
	const equals = unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K
	calls := []uint32{unix.SYS_FSYNC, unix.SYS_FDATASYNC}
	filter := []unix.SockFilter{{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS}} // the number of the system call
	for i, call := range calls {
		filter = append(filter, unix.SockFilter{Code: equals, K: call, Jt: uint8(len(calls) - i)})
	}
	filter = append(filter,
		unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_ALLOW}, unix.SockFilter{Code: unix.BPF_RET, K: unix.SECCOMP_RET_USER_NOTIF})
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	// Like a real fsync, the wait is not interrupted by signals. SPEC_ALLOW keeps the filter from
	// turning on CPU mitigations, which would slow the process down.
	const flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV | unix.SECCOMP_FILTER_FLAG_SPEC_ALLOW
	fd, _, errno := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags, uintptr(unsafe.Pointer(&program)))
	if errno != 0 {
		return 0, fmt.Errorf("intercept fsync with seccomp (root and Linux 5.19 are needed): %w", errno)
	}
	return int(fd), nil
}

// notification is struct seccomp_notif, and response is struct seccomp_notif_resp.
type (
	notification struct {
		id uint64
		_  [72]byte // the thread, the call and its arguments
	}
	response struct {
		id    uint64
		_     [12]byte // the result and the error, both 0
		flags uint32
	}
)

// serve completes the intercepted calls, until no process uses the filter.
func (d *Disk) serve(listener int) {
	defer unix.Close(listener)
	runtime.LockOSThread() // for good, because of the priority
	_ = unix.SchedSetAttr(0, &unix.SchedAttr{Policy: unix.SCHED_FIFO, Priority: 1}, 0)
	type call struct {
		response
		due time.Time
	}
	var waiting []call // sorted by due
	var nextFsync time.Time
	for {
		var timeout *unix.Timespec
		if len(waiting) > 0 {
			timeout = new(unix.NsecToTimespec(int64(max(time.Until(waiting[0].due), 0))))
		}
		fds := []unix.PollFd{{Fd: int32(listener), Events: unix.POLLIN}}
		if _, err := unix.Ppoll(fds, timeout, nil); err != nil && !errors.Is(err, unix.EINTR) || fds[0].Revents&unix.POLLHUP != 0 {
			return
		}
		// Both ioctls fail if the calling process has been killed meanwhile.
		if n := new(notification); fds[0].Revents != 0 && ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_RECV, unsafe.Pointer(n)) {
			duration := time.Duration(d.fsync.Load())
			c := call{response{id: n.id}, d.beginFsync(&nextFsync).Add(duration)}
			if duration == 0 || d.Flushes {
				c.flags = unix.SECCOMP_USER_NOTIF_FLAG_CONTINUE
			}
			i, _ := slices.BinarySearchFunc(waiting, c.due, func(w call, due time.Time) int { return w.due.Compare(due) })
			waiting = slices.Insert(waiting, i, c)
		}
		for ; len(waiting) > 0 && time.Until(waiting[0].due) <= 0; waiting = waiting[1:] {
			ioctl(listener, unix.SECCOMP_IOCTL_NOTIF_SEND, unsafe.Pointer(&waiting[0].response))
		}
	}
}

// beginFsync counts an fsync, and returns when its turn comes.
func (d *Disk) beginFsync(next *time.Time) time.Time {
	d.fsyncs.Add(1)
	turn := time.Now()
	if d.FsyncRate == 0 {
		return turn
	}
	if next.After(turn) {
		turn = *next
	}
	*next = turn.Add(time.Second / time.Duration(d.FsyncRate))
	return turn
}

func ioctl(fd int, request uintptr, argument unsafe.Pointer) (ok bool) {
	for {
		if _, _, errno := unix.Syscall(unix.SYS_IOCTL, uintptr(fd), request, uintptr(argument)); errno != unix.EINTR {
			return errno == 0
		}
	}
}
