package env

// UncachedReader is implemented by a File that can be read without changing the page cache.
type UncachedReader interface {
	// ReadUncached is like ReadAt, but reads from the disk itself where the file system allows that.
	ReadUncached(b []byte, at int64) (int, error)
}
