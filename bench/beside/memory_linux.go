package beside

import "golang.org/x/sys/unix"

// populate touches every page of a mapping.
func populate(all []byte) {
	_ = unix.Madvise(all, unix.MADV_HUGEPAGE)
	_ = unix.Madvise(all, unix.MADV_POPULATE_WRITE)
}
