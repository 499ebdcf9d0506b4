//go:build unix

package real

import (
	"io/fs"
	"syscall"
)

// Owner returns the user and the group of a file that os.Stat has described.
func Owner(info fs.FileInfo) (uid, gid int) {
	stat, isKnown := info.Sys().(*syscall.Stat_t)
	if !isKnown {
		return -1, -1
	}
	return int(stat.Uid), int(stat.Gid)
}
