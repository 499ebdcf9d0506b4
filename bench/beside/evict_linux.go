package beside

import (
	"os"

	"golang.org/x/sys/unix"
)

// Evict drops a file from the page cache.
func Evict(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	return unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED)
}
