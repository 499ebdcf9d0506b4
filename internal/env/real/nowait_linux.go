package real

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// An ordinary system call wakes the Go runtime's monitor thread (sysmon), in case the call blocks.
// On a broker that idles between small requests, that thread takes a fifth of the CPU time. This
// file therefore makes raw system calls, which bypass the runtime. That is safe on non-blocking
// sockets.
//
// A raw system call must never touch a file. Even a read with RWF_NOWAIT sleeps in readahead while
// the disk's queue is full. The next GC would wait for that thread, and the whole process would
// stop until the read returns.

// maxRawSyscallBytes is the most data that a raw system call moves, because the runtime cannot
// preempt such a call. Larger transfers use an ordinary system call.
const maxRawSyscallBytes = 64 << 10

func syscallResult(n uintptr, errno unix.Errno) (int, error) {
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}

// receive reads from a non-blocking socket.
func receive(fd uintptr, b []byte) (int, error) {
	if len(b) > maxRawSyscallBytes {
		return unix.Read(int(fd), b)
	}
	n, _, errno := unix.RawSyscall6(unix.SYS_RECVFROM, fd, uintptr(unsafe.Pointer(unsafe.SliceData(b))), uintptr(len(b)), 0, 0, 0)
	return syscallResult(n, errno)
}

// send writes the byte slices in list, at most maxBatch of them, to a non-blocking socket.
func send(fd uintptr, list [][]byte, flags int) (int, error) {
	var vectors [maxBatch]unix.Iovec
	size := 0
	for i, b := range list {
		vectors[i].Base = unsafe.SliceData(b)
		vectors[i].SetLen(len(b))
		size += len(b)
	}
	if size > maxRawSyscallBytes {
		return unix.SendmsgBuffers(int(fd), list, nil, nil, flags)
	}
	message := unix.Msghdr{Iov: &vectors[0]}
	message.SetIovlen(len(list))
	n, _, errno := unix.RawSyscall(unix.SYS_SENDMSG, fd, uintptr(unsafe.Pointer(&message)), uintptr(flags))
	return syscallResult(n, errno)
}

// wakeMonitor wakes sysmon by making a trivial ordinary system call. A connection calls it before
// work that may take long, so that sysmon polls the network for other connections meanwhile.
func wakeMonitor() { _, _, _ = unix.Syscall(unix.SYS_GETPID, 0, 0, 0) }
