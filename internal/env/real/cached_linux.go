package real

import (
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// isCached reports whether the page cache holds a range of the file, as far as the file reaches.
//
// It uses mincore on a mapping that is never touched. A read with RWF_NOWAIT would start readahead, and FUSE
// does not offer it. cachestat also counts the pages that are still on their way from the disk.
func (f *osFile) isCached(at, length int64) bool {
	if length <= 0 || length > maxProbeBytes {
		return length <= 0
	}
	pageBytes := int64(os.Getpagesize())
	from := at - at%pageBytes
	size := at + length - from
	start, err := unix.MmapPtr(f.fd, from, nil, uintptr(size), unix.PROT_READ, unix.MAP_SHARED)
	if err != nil {
		return false
	}
	var pages [maxProbeBytes/4096 + 1]byte
	_, _, errno := unix.Syscall(unix.SYS_MINCORE, uintptr(start), uintptr(size), uintptr(unsafe.Pointer(&pages)))
	_ = unix.MunmapPtr(start, uintptr(size))
	if errno != 0 {
		return false
	}
	for i := range (size + pageBytes - 1) / pageBytes {
		if pages[i]&1 == 0 {
			return f.endsBefore(from + i*pageBytes)
		}
	}
	return true
}

// endsBefore reports whether the file has no byte at a position. Buffered readers ask for more than there is.
func (f *osFile) endsBefore(at int64) bool {
	var stat unix.Statx_t
	err := unix.Statx(f.fd, "", unix.AT_EMPTY_PATH|unix.AT_STATX_DONT_SYNC, unix.STATX_SIZE, &stat)
	return err == nil && int64(stat.Size) <= at
}
