//go:build unix

package real

import (
	"io/fs"
	"syscall"

	"golang.org/x/sys/unix"
)

// Owner returns the user and the group of a file that os.Stat has described.
func Owner(info fs.FileInfo) (uid, gid int) {
	stat, isKnown := info.Sys().(*syscall.Stat_t)
	if !isKnown {
		return -1, -1
	}
	return int(stat.Uid), int(stat.Gid)
}

// IsWritable reports whether this process may create a file in a directory.
func IsWritable(dir string) bool { return unix.Access(dir, unix.W_OK|unix.X_OK) == nil }
