package real

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// An ordinary system call wakes the Go runtime's monitor thread (sysmon), in case the call blocks.
// On a broker that idles between small requests, that thread takes a fifth of the CPU time. The raw
// system calls in this file bypass the runtime, which is safe on non-blocking sockets.
//
// A raw system call must never touch a file. Even a read with RWF_NOWAIT sleeps in readahead while
// the disk's queue is full, and the next GC then stops the whole process.

// maxRawSyscallBytes bounds the size of a raw system call, because the runtime cannot preempt it.
const maxRawSyscallBytes = 64 << 10

func result(n uintptr, errno unix.Errno) (int, error) {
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
	return result(n, errno)
}

// send writes at most maxBatch slices to a non-blocking socket.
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
	return result(n, errno)
}

// wakeMonitor wakes sysmon before work that may take long, so that sysmon polls the network
// meanwhile.
func wakeMonitor() { _, _, _ = unix.Syscall(unix.SYS_GETPID, 0, 0, 0) }
