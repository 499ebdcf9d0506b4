package sim

import (
	"errors"
	"io"
	"io/fs"
	"maps"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/ottla-io/ottla/internal/env"
)

// disk is a tree of inodes. Each inode holds both the state that programs see and the durable
// state.
type disk struct {
	memory map[string]*env.HeapMemory // the machine's shared memory, which a crash clears with the page cache

	w               *World
	faults          DiskFaults
	root            *inode
	used            int64        // bytes in the pages of all linked files
	unsyncedUpdates []*dirUpdate // oldest first
	locks           map[*inode]bool
	wholeFiles      float64 // see Disk.SetWholeFileCrashes
	ignoresCase     bool    // see Disk.IgnoreCase
	maxNameBytes    int     // see Disk.SetMaxNameBytes
}

// inode is a file or a directory.
type inode struct {
	dir     bool
	mode    fs.FileMode
	modTime time.Time
	removed bool // no directory entry refers to it

	entries map[string]*inode // a directory's entries, as programs see them
	durable map[string]*inode // the entries as of the last fsync

	pages content // a file's contents, as programs see them
	size  int64
	// dirty holds, by page number, the version on disk of each page that was written since the last
	// fsync. lost holds the version on disk of each page whose fsync failed. A crash can restore
	// the versions in dirty, and always restores those in lost.
	dirty, lost map[int64]*page
	syncedSize  int64
}

// dirUpdate is one atomic change of directory entries. A rename changes two, other operations one.
type dirUpdate struct {
	changes []entryChange
}

type entryChange struct {
	dir    *inode
	name   string
	target *inode // nil removes the entry
}

func newDisk(w *World) *disk {
	return &disk{w: w, faults: w.opts.Disk, root: newDirectory(0o755), locks: map[*inode]bool{}, maxNameBytes: linuxNameBytes}
}

func newDirectory(perm fs.FileMode) *inode {
	return &inode{dir: true, mode: fs.ModeDir | perm, entries: map[string]*inode{}, durable: map[string]*inode{}}
}

// updateEntries applies a dirUpdate and remembers it as unsynced.
func (d *disk) updateEntries(changes ...entryChange) {
	for _, c := range changes {
		if c.target == nil {
			delete(c.dir.entries, c.name)
		} else {
			c.dir.entries[c.name] = c.target
		}
	}
	d.unsyncedUpdates = append(d.unsyncedUpdates, &dirUpdate{changes})
}

// syncDirectory makes the updates of a directory's entries durable. A rename also changes a second
// directory, so the older updates of that directory become durable too.
func (d *disk) syncDirectory(dir *inode) {
	dirs := map[*inode]bool{dir: true}
	mustPersist := make([]bool, len(d.unsyncedUpdates))
	for i := len(d.unsyncedUpdates) - 1; i >= 0; i-- {
		for _, c := range d.unsyncedUpdates[i].changes {
			mustPersist[i] = mustPersist[i] || dirs[c.dir]
		}
		if mustPersist[i] {
			for _, c := range d.unsyncedUpdates[i].changes {
				dirs[c.dir] = true
			}
		}
	}
	var rest []*dirUpdate
	for i, n := range d.unsyncedUpdates {
		if mustPersist[i] {
			n.persist()
		} else {
			rest = append(rest, n)
		}
	}
	d.unsyncedUpdates = rest
}

func (n *dirUpdate) persist() {
	for _, c := range n.changes {
		if c.target == nil {
			delete(c.dir.durable, c.name)
		} else {
			c.dir.durable[c.name] = c.target
		}
	}
}

// lookup resolves a path. Relative paths start at the root.
func (d *disk) lookup(name string) (*inode, error) {
	if len(name) > linuxPathBytes {
		return nil, syscall.ENAMETOOLONG
	}
	in := d.root
	for part := range pathElements(name) {
		if !in.dir {
			return nil, syscall.ENOTDIR
		}
		if len(part) > d.maxNameBytes {
			return nil, syscall.ENAMETOOLONG
		}
		next := in.entries[d.storedName(in, part)]
		if next == nil {
			return nil, syscall.ENOENT
		}
		in = next
	}
	return in, nil
}

// parent resolves the directory that contains a path's last element.
func (d *disk) parent(name string) (dir *inode, base string, err error) {
	name = filepath.Clean("/" + filepath.ToSlash(name))
	base = filepath.Base(name)
	if dir, err = d.lookup(filepath.Dir(name)); err == nil && !dir.dir {
		err = syscall.ENOTDIR
	}
	if err == nil && (len(base) > d.maxNameBytes || len(name) > linuxPathBytes) {
		err = syscall.ENAMETOOLONG
	}
	if err == nil {
		base = d.storedName(dir, base)
	}
	return dir, base, err
}

// The longest file name and the longest path that Linux takes.
const linuxNameBytes, linuxPathBytes = 255, 4095

// SetMaxNameBytes makes the disk refuse longer file names than n, instead of those that Linux refuses.
func (d Disk) SetMaxNameBytes(n int) { d.m.disk.maxNameBytes = n }

// IgnoreCase makes the disk keep the spelling of a name but find it by any other, as a Mac's does.
func (d Disk) IgnoreCase() { d.m.disk.ignoresCase = true }

// storedName returns the spelling under which dir has an entry, or name if it has none.
func (d *disk) storedName(dir *inode, name string) string {
	if d.ignoresCase && dir.entries[name] == nil {
		for _, stored := range slices.Sorted(maps.Keys(dir.entries)) {
			if strings.EqualFold(stored, name) {
				return stored
			}
		}
	}
	return name
}

func pathElements(name string) func(func(string) bool) {
	return func(yield func(string) bool) {
		for part := range strings.SplitSeq(filepath.ToSlash(filepath.Clean("/"+filepath.ToSlash(name))), "/") {
			if part != "" && !yield(part) {
				return
			}
		}
	}
}

// freeSpace marks a file or a directory tree as removed and releases its space.
func (d *disk) freeSpace(in *inode) {
	in.removed = true
	d.used -= in.pages.bytes()
	for _, child := range in.entries {
		d.freeSpace(child)
	}
}

func (d *disk) unlockAll() { clear(d.locks) }

// fileSystem is a disk as one incarnation of its machine sees it.
type fileSystem struct {
	n *Node
	d *disk
}

// begin starts an operation that changes the disk. It fails if the node is down. It is also a crash
// point: a place at which Node.CrashAfter can stop the node.
func (f fileSystem) begin(op, name string) error {
	if f.n.dead {
		return &fs.PathError{Op: op, Path: name, Err: errNodeDown}
	}
	f.n.crashPoint(op)
	return nil
}

// end is the crash point after the change.
func (f fileSystem) end(op string) { f.n.crashPoint(op) }

func pathError(op, name string, err error) error {
	if err == nil {
		return nil
	}
	return &fs.PathError{Op: op, Path: name, Err: err}
}

func (f fileSystem) Open(name string, flag int, perm fs.FileMode) (env.File, error) {
	in, err := f.open(name, flag, perm)
	if err != nil {
		return nil, pathError("open", name, err)
	}
	return &file{fs: f, in: in, name: name, flag: flag}, nil
}

func (f fileSystem) open(name string, flag int, perm fs.FileMode) (*inode, error) {
	if f.n.dead {
		return nil, errNodeDown
	}
	in, err := f.d.lookup(name)
	writes := flag&(os.O_WRONLY|os.O_RDWR) != 0
	switch {
	case err == nil && flag&(os.O_CREATE|os.O_EXCL) == os.O_CREATE|os.O_EXCL:
		return nil, syscall.EEXIST
	case err == nil && in.dir && (writes || flag&os.O_CREATE != 0):
		return nil, syscall.EISDIR
	case errors.Is(err, syscall.ENOENT) && flag&os.O_CREATE != 0:
		dir, base, err := f.d.parent(name)
		if err != nil {
			return nil, err
		}
		f.n.crashPoint("create")
		in = &inode{mode: perm & 0o777, modTime: f.n.Now()}
		f.d.updateEntries(entryChange{dir, base, in})
		f.n.crashPoint("create")
		return in, nil
	case err != nil:
		return nil, err
	}
	if flag&os.O_TRUNC != 0 && writes && in.size > 0 {
		f.n.crashPoint("truncate")
		f.truncate(in, 0)
		f.n.crashPoint("truncate")
	}
	return in, nil
}

func (f fileSystem) Mkdir(name string, perm fs.FileMode) error {
	if err := f.begin("mkdir", name); err != nil {
		return err
	}
	dir, base, err := f.d.parent(name)
	if err != nil {
		return pathError("mkdir", name, err)
	}
	if _, err := f.d.lookup(name); err == nil {
		return pathError("mkdir", name, syscall.EEXIST)
	}
	in := newDirectory(perm & 0o777)
	in.modTime = f.n.Now()
	f.d.updateEntries(entryChange{dir, base, in})
	f.end("mkdir")
	return nil
}

func (f fileSystem) MkdirAll(name string, perm fs.FileMode) error {
	if f.n.dead {
		return pathError("mkdir", name, errNodeDown)
	}
	path := ""
	for part := range pathElements(name) {
		path += "/" + part
		switch in, err := f.d.lookup(path); {
		case err == nil && in.dir:
		case err == nil:
			return pathError("mkdir", name, syscall.ENOTDIR)
		default:
			if err := f.Mkdir(path, perm); err != nil {
				return err
			}
		}
	}
	return nil
}

func (f fileSystem) Remove(name string) error {
	if err := f.begin("remove", name); err != nil {
		return err
	}
	in, err := f.d.lookup(name)
	if err == nil && len(in.entries) > 0 {
		err = syscall.ENOTEMPTY
	}
	if err != nil {
		return pathError("remove", name, err)
	}
	f.unlink(name, in)
	f.end("remove")
	return nil
}

func (f fileSystem) unlink(name string, in *inode) {
	dir, base, err := f.d.parent(name)
	if err != nil {
		panic("sim: a file without a directory")
	}
	f.d.updateEntries(entryChange{dir, base, nil})
	f.d.freeSpace(in)
}

// RemoveAll removes one entry at a time, so a crash can interrupt it.
func (f fileSystem) RemoveAll(name string) error {
	if f.n.dead {
		return pathError("removeall", name, errNodeDown)
	}
	in, err := f.d.lookup(name)
	if err != nil {
		if errors.Is(err, syscall.ENOENT) || errors.Is(err, syscall.ENOTDIR) {
			return nil
		}
		return pathError("removeall", name, err)
	}
	for _, child := range slices.Sorted(maps.Keys(in.entries)) {
		if err := f.RemoveAll(filepath.Join(name, child)); err != nil {
			return err
		}
	}
	return f.Remove(name)
}

func (f fileSystem) Rename(oldName, newName string) error {
	if err := f.begin("rename", oldName); err != nil {
		return err
	}
	if err := f.doRename(oldName, newName); err != nil {
		return &os.LinkError{Op: "rename", Old: oldName, New: newName, Err: err}
	}
	f.end("rename")
	return nil
}

func (f fileSystem) doRename(oldName, newName string) error {
	in, err := f.d.lookup(oldName)
	if err != nil {
		return err
	}
	oldDir, oldBase, err := f.d.parent(oldName)
	if err != nil {
		return err
	}
	newDir, newBase, err := f.d.parent(newName)
	if err != nil {
		return err
	}
	switch target := newDir.entries[newBase]; {
	case target == in:
		return nil
	case target != nil && target.dir:
		return syscall.EEXIST // as os.Rename reports it
	case target != nil && in.dir:
		return syscall.ENOTDIR
	case in.dir && in.contains(newDir):
		return syscall.EINVAL
	case target != nil:
		f.d.freeSpace(target)
	}
	f.d.updateEntries(entryChange{oldDir, oldBase, nil}, entryChange{newDir, newBase, in})
	return nil
}

// contains reports whether other is this directory or lies below it.
func (in *inode) contains(other *inode) bool {
	if in == other {
		return true
	}
	for _, child := range in.entries {
		if child.dir && child.contains(other) {
			return true
		}
	}
	return false
}

func (f fileSystem) ReadDir(name string) ([]fs.DirEntry, error) {
	if f.n.dead {
		return nil, pathError("open", name, errNodeDown)
	}
	in, err := f.d.lookup(name)
	if err != nil {
		return nil, pathError("open", name, err)
	}
	if !in.dir {
		return nil, pathError("readdirent", name, syscall.ENOTDIR)
	}
	all := make([]fs.DirEntry, 0, len(in.entries))
	for _, child := range slices.Sorted(maps.Keys(in.entries)) {
		all = append(all, fs.FileInfoToDirEntry(in.entries[child].info(child)))
	}
	return all, nil
}

func (f fileSystem) Stat(name string) (fs.FileInfo, error) {
	if f.n.dead {
		return nil, pathError("stat", name, errNodeDown)
	}
	in, err := f.d.lookup(name)
	if err != nil {
		return nil, pathError("stat", name, err)
	}
	return in.info(filepath.Base(filepath.Clean(name))), nil
}

func (f fileSystem) SyncDir(name string) error {
	if err := f.begin("syncdir", name); err != nil {
		return err
	}
	in, err := f.d.lookup(name)
	if err != nil {
		return pathError("open", name, err)
	}
	if err := f.sync(in); err != nil {
		return pathError("sync", name, err)
	}
	f.end("syncdir")
	return nil
}

func (f fileSystem) Lock(name string) (io.Closer, error) {
	in, err := f.open(name, os.O_CREATE|os.O_RDWR, 0o644)
	if err != nil {
		return nil, pathError("open", name, err)
	}
	if f.d.locks[in] {
		return nil, env.ErrLocked
	}
	f.d.locks[in] = true
	return &lock{f, in}, nil
}

type lock struct {
	f  fileSystem
	in *inode
}

func (l *lock) Close() error {
	if l.in == nil {
		return os.ErrClosed
	}
	if !l.f.n.dead { // after a crash, the next incarnation may hold the lock
		delete(l.f.d.locks, l.in)
	}
	l.in = nil
	return nil
}

func (f fileSystem) Usage(dir string) (total, usable int64, err error) {
	if _, err := f.d.lookup(dir); err != nil {
		return 0, 0, pathError("statfs", dir, err)
	}
	return f.d.faults.Capacity, max(f.d.faults.Capacity-f.d.used, 0), nil
}

func (f fileSystem) IsNoSpace(err error) bool { return errors.Is(err, syscall.ENOSPC) }

func (f fileSystem) IsNameTooLong(err error) bool { return errors.Is(err, syscall.ENAMETOOLONG) }

func (f fileSystem) IsFileTooLarge(err error) bool { return errors.Is(err, syscall.EFBIG) }

func (f fileSystem) FileLimit() int { return math.MaxInt32 }

// info implements fs.FileInfo.
type info struct {
	name string
	size int64
	mode fs.FileMode
	time time.Time
}

func (in *inode) info(name string) info { return info{name, in.size, in.mode, in.modTime} }

func (i info) Name() string       { return i.name }
func (i info) Size() int64        { return i.size }
func (i info) Mode() fs.FileMode  { return i.mode }
func (i info) ModTime() time.Time { return i.time }
func (i info) IsDir() bool        { return i.mode.IsDir() }
func (i info) Sys() any           { return nil }
