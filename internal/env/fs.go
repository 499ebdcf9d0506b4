package env

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
)

// ErrLocked means that another process holds the lock on a file.
var ErrLocked = errors.New("locked by another process")

// ErrDirectoryRename marks a failed rename of a directory whose cause is the kind of the file system or
// its permissions, and not a faulty disk.
var ErrDirectoryRename = errors.New("the file system refuses to rename a directory")

// Public is a flag for the mode of a new file or directory that holds no record and no secret, and that
// other accounts need. Without it, they get no access, whatever the mode and the umask allow.
const Public = fs.ModeTemporary

// CreationMode returns the permissions with which an FS creates a file or a directory; see Public.
func CreationMode(perm fs.FileMode) fs.FileMode {
	if perm&Public != 0 {
		return perm.Perm()
	}
	return perm &^ 0o007
}

// FS is a file system with POSIX durability rules: a file's contents survive a crash after an fsync
// of the file, and its name after an fsync of the directory. Errors are those of package os, such
// as *fs.PathError and fs.ErrNotExist. New files and directories are closed to other accounts (CreationMode),
// and existing ones keep their modes.
type FS interface {
	// Open takes the flags of os.OpenFile.
	Open(name string, flag int, perm fs.FileMode) (File, error)
	Mkdir(name string, perm fs.FileMode) error
	MkdirAll(name string, perm fs.FileMode) error
	Remove(name string) error
	RemoveAll(name string) error
	// Rename replaces newName atomically.
	Rename(oldName, newName string) error
	// ReadDir lists a directory, sorted by name.
	ReadDir(name string) ([]fs.DirEntry, error)
	Stat(name string) (fs.FileInfo, error)
	// SyncDir fsyncs a directory, which makes its entries durable.
	SyncDir(name string) error
	// Lock creates the file and takes the same advisory lock that Kafka takes on .lock. It returns
	// ErrLocked if the lock is held.
	Lock(name string) (io.Closer, error)
	// Usage returns the total and the available bytes of the volume that holds dir.
	Usage(dir string) (total, usable int64, err error)
	// IsNoSpace reports whether a call has failed because the disk is full or a quota is exceeded.
	IsNoSpace(err error) bool
	// IsNameTooLong reports whether a call has failed because a file name or a path is too long.
	IsNameTooLong(err error) bool
	// IsFileTooLarge reports whether a call has failed because of a limit on the size of one file.
	IsFileTooLarge(err error) bool
	// FileLimit returns the number of files and sockets that the process may have open.
	FileLimit() int
}

// File is an open file. Reads and writes of disjoint ranges may run concurrently.
type File interface {
	io.ReaderAt
	io.WriterAt
	io.Closer
	Name() string
	Size() (int64, error)
	Truncate(size int64) error
	// Reserve preallocates disk blocks for the bytes from offset from up to offset to, without
	// changing the file's size. That is cheaper than allocating blocks one write at a time. Reserve
	// ignores failures. Truncate frees the blocks past the end of the file.
	Reserve(from, to int64)
	// Punch frees the disk blocks of the bytes from offset from up to offset to, which then read as zeros. It
	// fails on a file system that cannot do that.
	Punch(from, to int64) error
	// NextData skips a hole that begins at or before an offset: it returns the first offset from there on that may have
	// been written, or the file's size. It returns the offset itself if it cannot tell.
	NextData(from int64) int64
	// Sync returns once the contents are durable. After an error, written data may be lost, and a
	// retry does not bring it back.
	Sync() error
}

// ReadFile reads a whole file.
func ReadFile(fsys FS, name string) ([]byte, error) {
	f, err := fsys.Open(name, os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	b := make([]byte, size)
	n, err := f.ReadAt(b, 0)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	return b[:n], nil
}

// CopyToFile durably writes all of source to a file that it creates with a flag, os.O_EXCL or os.O_TRUNC. It does not
// fsync the directory.
func CopyToFile(fsys FS, name string, flag int, perm fs.FileMode, source io.Reader) (written int64, _ error) {
	f, err := fsys.Open(name, os.O_CREATE|os.O_RDWR|flag, perm)
	if err != nil {
		return 0, err
	}
	written, err = io.Copy(io.NewOffsetWriter(f, 0), source)
	if err == nil {
		err = f.Sync()
	}
	return written, errors.Join(err, f.Close())
}

// WriteFileAtomic replaces a file so that a crash leaves either the old or the new contents. It
// writes and fsyncs name.tmp, renames it, and fsyncs the directory.
func WriteFileAtomic(fsys FS, name string, data []byte, perm fs.FileMode) error {
	tmp := name + ".tmp"
	if err := writeSynced(fsys, tmp, data, perm); err != nil {
		return err
	}
	if err := fsys.Rename(tmp, name); err != nil {
		return fmt.Errorf("rename %s: %w", tmp, err)
	}
	if err := fsys.SyncDir(filepath.Dir(name)); err != nil {
		return fmt.Errorf("fsync directory of %s: %w", name, err)
	}
	return nil
}

func writeSynced(fsys FS, name string, data []byte, perm fs.FileMode) error {
	f, err := fsys.Open(name, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, perm)
	if err != nil {
		return fmt.Errorf("create %s: %w", name, err)
	}
	if _, err := f.WriteAt(data, 0); err != nil {
		return errors.Join(fmt.Errorf("write %s: %w", name, err), f.Close())
	}
	if err := f.Sync(); err != nil {
		return errors.Join(fmt.Errorf("fsync %s: %w", name, err), f.Close())
	}
	return f.Close()
}
