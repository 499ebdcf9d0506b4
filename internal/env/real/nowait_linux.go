package real

import (
	"unsafe"

	"golang.org/x/sys/unix"
)

// An ordinary system call wakes the Go runtime's monitor thread, in case the call blocks. On a broker
// that idles between small requests, that thread takes a fifth of the CPU time. The calls in this file
// cannot block, so they do not tell the runtime. File writes can, and remain ordinary calls.

// maxNoWait bounds the bytes of such a call, because the runtime cannot preempt it.
const maxNoWait = 64 << 10

func result(n uintptr, errno unix.Errno) (int, error) {
	if errno != 0 {
		return 0, errno
	}
	return int(n), nil
}

// receive reads from a non-blocking socket.
func receive(fd uintptr, b []byte) (int, error) {
	if len(b) > maxNoWait {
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
	if size > maxNoWait {
		return unix.SendmsgBuffers(int(fd), list, nil, nil, flags)
	}
	message := unix.Msghdr{Iov: &vectors[0]}
	message.SetIovlen(len(list))
	n, _, errno := unix.RawSyscall(unix.SYS_SENDMSG, fd, uintptr(unsafe.Pointer(&message)), uintptr(flags))
	return result(n, errno)
}

// readCached fills b if the page cache has all of it. The caller keeps the file open.
func (f *osFile) readCached(b []byte, offset int64) bool {
	if len(b) > maxNoWait || !f.noAccessTime {
		return false
	}
	vector := unix.Iovec{Base: unsafe.SliceData(b)}
	vector.SetLen(len(b))
	n, _, errno := unix.RawSyscall6(unix.SYS_PREADV2, uintptr(f.fd), uintptr(unsafe.Pointer(&vector)), 1,
		uintptr(offset), uintptr(offset>>32), unix.RWF_NOWAIT)
	return errno == 0 && int(n) == len(b)
}

// skipAccessTime keeps reads from updating the inode, which could wait for the file system's journal.
// It fails for another user's file.
func skipAccessTime(fd, openFlags int) bool {
	_, err := unix.FcntlInt(uintptr(fd), unix.F_SETFL, openFlags|unix.O_NOATIME)
	return err == nil
}

// wakeMonitor precedes work that may take long. The monitor thread polls the network meanwhile.
func wakeMonitor() { _, _, _ = unix.Syscall(unix.SYS_GETPID, 0, 0, 0) }
