//go:build !unix

package real

import "io/fs"

// Owner returns -1 for the user and the group, since files have no such ids here.
func Owner(fs.FileInfo) (uid, gid int) { return -1, -1 }

// IsWritable assumes that it is, since only a write can tell here.
func IsWritable(string) bool { return true }
