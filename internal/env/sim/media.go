package sim

import (
	"fmt"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"syscall"
)

// Disk gives a test direct access to a machine's disk. Its operations take no virtual time, are
// durable immediately, and do not count toward Node.CrashAfter.
type Disk struct{ m *machine }

// Disk returns the disk of this node's machine.
func (n *Node) Disk() Disk { return Disk{n.m} }

// SetFaults replaces the disk faults that Options set.
func (d Disk) SetFaults(f DiskFaults) {
	f.setDefaults()
	d.m.disk.faults = f
}

// Faults returns the current disk faults.
func (d Disk) Faults() DiskFaults { return d.m.disk.faults }

// Files lists the paths of all files, sorted.
func (d Disk) Files() []string {
	var paths []string
	var walk func(path string, in *inode)
	walk = func(path string, in *inode) {
		if !in.dir {
			paths = append(paths, path)
		}
		for _, name := range slices.Sorted(maps.Keys(in.entries)) {
			walk(filepath.Join(path, name), in.entries[name])
		}
	}
	walk("/", d.m.disk.root)
	return paths
}

// Unsynced lists the paths that a crash could change now, sorted: files with unsynced contents, and
// entries whose creation or removal is not durable.
func (d Disk) Unsynced() []string {
	var paths []string
	var walk func(path string, in *inode)
	walk = func(path string, in *inode) {
		if len(in.dirty)+len(in.lost) > 0 || in.size != in.syncedSize {
			paths = append(paths, path)
		}
		for name, child := range in.entries {
			if child != in.durable[name] {
				paths = append(paths, filepath.Join(path, name))
			}
			walk(filepath.Join(path, name), child)
		}
		for name := range in.durable {
			if in.entries[name] == nil {
				paths = append(paths, filepath.Join(path, name))
			}
		}
	}
	walk("/", d.m.disk.root)
	slices.Sort(paths)
	return slices.Compact(paths)
}

// ReadFile returns a file's contents, including unsynced writes.
func (d Disk) ReadFile(name string) ([]byte, error) {
	in, err := d.m.disk.lookup(name)
	if err == nil && in.dir {
		err = syscall.EISDIR
	}
	if err != nil {
		return nil, pathError("read", name, err)
	}
	b := make([]byte, in.size)
	in.readAt(b, 0)
	return b, nil
}

// WriteFile creates or replaces a file. Its directory must exist.
func (d Disk) WriteFile(name string, data []byte, perm fs.FileMode) error {
	dir, base, err := d.m.disk.parent(name)
	if err != nil {
		return pathError("write", name, err)
	}
	if old := dir.entries[base]; old != nil {
		d.m.disk.freeSpace(old)
	}
	in := &inode{mode: perm & 0o777, modTime: d.m.w.opts.Start.Add(d.m.w.Now())}
	d.m.disk.writeAt(in, data, 0)
	in.dirty, in.syncedSize = nil, in.size
	d.m.disk.updateEntries(entryChange{dir, base, in})
	d.m.disk.syncDirectory(dir)
	return nil
}

// RemoveFile removes a file.
func (d Disk) RemoveFile(name string) error {
	dir, base, err := d.m.disk.parent(name)
	if err != nil || dir.entries[base] == nil {
		return pathError("remove", name, syscall.ENOENT)
	}
	d.m.disk.freeSpace(dir.entries[base])
	d.m.disk.updateEntries(entryChange{dir, base, nil})
	d.m.disk.syncDirectory(dir)
	return nil
}

// Corrupt flips bits in n bytes of a file, which simulates bit rot.
func (d Disk) Corrupt(name string, offset int64, n int) error {
	in, err := d.m.disk.lookup(name)
	if err != nil {
		return pathError("corrupt", name, err)
	}
	if offset < 0 || offset+int64(n) > in.size {
		return pathError("corrupt", name, fmt.Errorf("%d bytes at %d are not in a file of %d", n, offset, in.size))
	}
	d.m.w.Count("bytes rotted")
	for at := offset; at < offset+int64(n); at++ {
		pageNo := at / pageSize
		old := in.pages.get(pageNo)
		copied := &page{}
		if old != nil {
			*copied = *old
		}
		copied[at%pageSize] ^= byte(1 + d.m.w.Disks.IntN(255))
		in.pages.set(pageNo, copied)
	}
	return nil
}

// Copy replaces the disk of a stopped machine with a copy of this one, including unsynced writes. A
// test can then recover the same state twice.
func (d Disk) Copy(to *Node) {
	if to.Alive() {
		panic("sim: the disk of a running machine cannot be replaced")
	}
	copied := newDisk(d.m.w)
	copied.faults = d.m.disk.faults
	copied.ignoresCase = d.m.disk.ignoresCase
	copied.root = d.m.disk.root.clone()
	copied.used = d.m.disk.used
	copied.memory = to.m.disk.memory
	to.m.disk = copied
}

func (in *inode) clone() *inode {
	c := &inode{dir: in.dir, mode: in.mode, modTime: in.modTime, size: in.size, syncedSize: in.size}
	for _, p := range in.pages {
		if p != nil {
			copied := *p
			p = &copied
		}
		c.pages = append(c.pages, p)
	}
	if in.dir {
		c.entries, c.durable = map[string]*inode{}, map[string]*inode{}
		for name, child := range in.entries {
			c.entries[name] = child.clone()
			c.durable[name] = c.entries[name]
		}
	}
	return c
}
