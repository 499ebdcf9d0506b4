package real

import (
	"errors"

	"golang.org/x/sys/unix"
)

// probeStride is the distance between the bytes that isCached tries. It is half of Linux's default readahead.
const probeStride = 64 << 10

// supportsProbe reports whether a file is on a local file system that reads through the page cache. Others may
// ask a server even for cached bytes, or have a cache of their own.
func supportsProbe(fd int) bool {
	kind := fileSystemOf(fd)
	return kind == unix.EXT4_SUPER_MAGIC || kind == unix.XFS_SUPER_MAGIC || kind == unix.BTRFS_SUPER_MAGIC
}

// fileSystemOf returns the magic number of a file's file system, or 0.
func fileSystemOf(fd int) uint32 {
	var stat unix.Statfs_t
	if err := unix.Fstatfs(fd, &stat); err != nil {
		return 0
	}
	return uint32(stat.Type)
}

// writesBlockReads reports whether a read of a file waits for a write to any part of it, as on XFS.
func writesBlockReads(fd int) bool { return fileSystemOf(fd) == unix.XFS_SUPER_MAGIC }

// isCached reports whether the page cache holds samples of a range of the file, as far as the file reaches. False is
// always safe: the read then queues as if it needed the disk.
//
// It reads with RWF_NOWAIT, which can start readahead at the first miss. mincore and cachestat would not, but
// systemd's @system-service kills a process that calls them.
func (f *osFile) isCached(at, length int64) bool {
	if length <= 0 || length > maxProbeBytes || !f.disk.canProbe.Load() {
		return length <= 0
	}
	sample := [][]byte{{0}}
	for last := at + length - 1; ; at = min(at+probeStride, last) {
		n, err := f.readIfCached(sample, at)
		switch {
		case err != nil:
			return false
		case n == 0:
			return f.endsBefore(at)
		case at == last:
			return true
		}
	}
}

// readIfCached fails with EAGAIN if the read needs the disk. XFS gives the same error while a write holds the inode's
// lock, so there it tries again between two writes. The real read would wait for that write too.
func (f *osFile) readIfCached(into [][]byte, at int64) (int, error) {
	n, err := unix.Preadv2(f.fd, into, at, unix.RWF_NOWAIT)
	if !errors.Is(err, unix.EAGAIN) || !f.disk.writesBlockReads.Load() {
		return n, err
	}
	f.writeMu.RLock()
	defer f.writeMu.RUnlock()
	return unix.Preadv2(f.fd, into, at, unix.RWF_NOWAIT)
}

// endsBefore reports whether the file has no byte at a position. A read of 0 bytes does not prove that, because Linux
// 5.9 and 5.10 can return 0 for a range that is not cached.
func (f *osFile) endsBefore(at int64) bool {
	var stat unix.Stat_t
	return unix.Fstat(f.fd, &stat) == nil && stat.Size <= at
}
