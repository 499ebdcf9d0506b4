package sim

import (
	"hash/crc32"
	"io"
	"os"
	"syscall"
)

const pageSize = 4096

// page is the unit of data loss in a crash. A nil page reads as zeros.
type page [pageSize]byte

// content holds the pages of a file by page number. Holes take no space.
type content []*page

func (c content) get(pageNo int64) *page {
	if pageNo < int64(len(c)) {
		return c[pageNo]
	}
	return nil
}

func (c *content) set(pageNo int64, p *page) {
	for int64(len(*c)) <= pageNo {
		*c = append(*c, nil)
	}
	(*c)[pageNo] = p
}

// bytes returns the disk space that the pages use.
func (c content) bytes() int64 {
	var n int64
	for _, p := range c {
		if p != nil {
			n += pageSize
		}
	}
	return n
}

// writablePage returns a page for writing and marks it as dirty. On the first write since the last
// fsync, it saves the durable version, which a crash may restore, and replaces the page with a copy.
func (in *inode) writablePage(pageNo int64) *page {
	old := in.pages.get(pageNo)
	if _, ok := in.dirty[pageNo]; !ok {
		if in.dirty == nil {
			in.dirty = map[int64]*page{}
		}
		durable := old
		// The page is written again after a failed fsync, so the next fsync covers it.
		if lost, ok := in.lost[pageNo]; ok {
			durable = lost
			delete(in.lost, pageNo)
		}
		in.dirty[pageNo] = durable
	} else if old != nil {
		return old
	}
	copied := &page{}
	if old != nil {
		*copied = *old
	}
	in.pages.set(pageNo, copied)
	return copied
}

func (in *inode) readAt(p []byte, off int64) int {
	if off >= in.size {
		return 0
	}
	n := int(min(int64(len(p)), in.size-off))
	for at := 0; at < n; {
		pageNo, from := (off+int64(at))/pageSize, int((off+int64(at))%pageSize)
		step := min(pageSize-from, n-at)
		if pg := in.pages.get(pageNo); pg != nil {
			copy(p[at:at+step], pg[from:])
		} else {
			clear(p[at : at+step])
		}
		at += step
	}
	return n
}

// writeAt returns the number of bytes written, which is short if the disk is full.
func (d *disk) writeAt(in *inode, p []byte, off int64) int {
	at := 0
	for at < len(p) {
		pageNo, from := (off+int64(at))/pageSize, int((off+int64(at))%pageSize)
		if in.pages.get(pageNo) == nil && !in.removed {
			if d.used+pageSize > d.faults.Capacity {
				d.w.Count("disk full")
				break
			}
			d.used += pageSize
		}
		at += copy(in.writablePage(pageNo)[from:], p[at:])
	}
	if at > 0 {
		in.size = max(in.size, off+int64(at))
	}
	return at
}

func (f fileSystem) truncate(in *inode, size int64) {
	for pageNo := (size + pageSize - 1) / pageSize; pageNo < int64(len(in.pages)); pageNo++ {
		if in.pages[pageNo] != nil {
			in.writablePage(pageNo)
			in.pages[pageNo] = nil
			if !in.removed {
				f.d.used -= pageSize
			}
		}
	}
	in.pages = in.pages[:min(int64(len(in.pages)), (size+pageSize-1)/pageSize)]
	if rest := size % pageSize; rest != 0 && size < in.size {
		if in.pages.get(size/pageSize) != nil {
			clear(in.writablePage(size / pageSize)[rest:])
		}
	}
	in.size, in.modTime = size, f.n.Now()
}

// sync makes a file's contents or a directory's entries durable. Depending on DiskFaults, it may be
// slow or fail with EIO.
func (f fileSystem) sync(in *inode) error {
	w, faults := f.d.w, &f.d.faults
	cost := w.Disks.Between(faults.MinSync, faults.MaxSync)
	if w.Disks.Chance(faults.Slow) {
		w.Count("slow sync")
		cost += w.Disks.Between(0, faults.SlowBy)
	}
	w.spend(cost)
	if w.Disks.Chance(faults.SyncError) {
		w.Count("sync failed")
		in.loseDirty()
		return syscall.EIO
	}
	if in.dir {
		f.d.syncDirectory(in)
		return nil
	}
	clear(in.dirty)
	in.syncedSize = in.size
	return nil
}

// loseDirty models a failed fsync on Linux: the dirty pages are marked clean without being written.
func (in *inode) loseDirty() {
	for pageNo, durable := range in.dirty {
		if in.lost == nil {
			in.lost = map[int64]*page{}
		}
		in.lost[pageNo] = durable
	}
	clear(in.dirty)
}

// file is an open file.
type file struct {
	fs     fileSystem
	in     *inode
	name   string
	flag   int
	closed bool
}

func (f *file) Name() string { return f.name }

// The values of the parameter of checkAccess.
const forWriting, forReading = true, false

// checkAccess returns the error of a read or a write that this file does not allow.
func (f *file) checkAccess(write bool) error {
	switch access := f.flag & (os.O_WRONLY | os.O_RDWR); {
	case f.fs.n.dead:
		return errNodeDown
	case f.closed:
		return os.ErrClosed
	case write && access == os.O_RDONLY, !write && access == os.O_WRONLY:
		return syscall.EBADF
	case f.in.dir:
		return syscall.EISDIR
	}
	return nil
}

func (f *file) ReadAt(p []byte, off int64) (int, error) {
	err := f.checkAccess(forReading)
	if err == nil && off < 0 {
		err = syscall.EINVAL
	}
	w := f.fs.n.w
	if err == nil && w.Disks.Chance(f.fs.d.faults.ReadError) {
		w.Count("read failed")
		err = syscall.EIO
	}
	if err != nil {
		return 0, pathError("read", f.name, err)
	}
	n := f.in.readAt(p, off)
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

func (f *file) WriteAt(p []byte, off int64) (int, error) {
	err := f.checkAccess(forWriting)
	if err == nil && (off < 0 || f.flag&os.O_APPEND != 0) {
		err = syscall.EINVAL
	}
	if err != nil {
		return 0, pathError("write", f.name, err)
	}
	f.fs.n.crashPoint("write")
	w, faults := f.fs.n.w, &f.fs.d.faults
	want := len(p)
	switch {
	case w.Disks.Chance(faults.WriteError):
		w.Count("write failed")
		return 0, pathError("write", f.name, syscall.EIO)
	case w.Disks.Chance(faults.ShortWrite) && want > 1:
		w.Count("short write")
		p, err = p[:w.Disks.IntN(want)], syscall.EIO
	}
	w.spend(faults.writeTime(len(p)))
	n := f.fs.d.writeAt(f.in, p, off)
	if n < len(p) {
		err = syscall.ENOSPC
	}
	f.in.modTime = f.fs.n.Now()
	w.mix(uint64(crc32.Checksum(p[:n], castagnoli))) // makes the written bytes part of World.Hash
	f.fs.n.crashPoint("write")
	return n, pathError("write", f.name, err)
}

func (f *file) Truncate(size int64) error {
	err := f.checkAccess(forWriting)
	if err == nil && size < 0 {
		err = syscall.EINVAL
	}
	if err != nil {
		return pathError("truncate", f.name, err)
	}
	f.fs.n.crashPoint("truncate")
	f.fs.truncate(f.in, size)
	f.fs.n.crashPoint("truncate")
	return nil
}

// Reserve does nothing, because preallocation has no visible effect.
func (f *file) Reserve(int64, int64) {}

func (f *file) Punch(from, to int64) error {
	if err := f.checkAccess(forWriting); err != nil {
		return pathError("punch", f.name, err)
	}
	f.fs.n.crashPoint("punch")
	for pageNo := from / pageSize; pageNo*pageSize < to; pageNo++ {
		f.fs.d.punchPage(f.in, pageNo, max(from-pageNo*pageSize, 0), min(to-pageNo*pageSize, pageSize))
	}
	f.fs.n.w.Count("hole punched")
	f.fs.n.crashPoint("punch")
	return nil
}

// punchPage clears a part of a page, and frees the page if that part is all of it.
func (d *disk) punchPage(in *inode, pageNo, from, to int64) {
	if in.pages.get(pageNo) == nil {
		return
	}
	clear(in.writablePage(pageNo)[from:to])
	if to-from < pageSize {
		return
	}
	in.pages[pageNo] = nil
	if !in.removed {
		d.used -= pageSize
	}
}

func (f *file) NextData(from int64) int64 {
	for pageNo := from / pageSize; pageNo < int64(len(f.in.pages)); pageNo++ {
		if f.in.pages[pageNo] != nil {
			return max(pageNo*pageSize, from)
		}
	}
	return max(f.in.size, from)
}

func (f *file) Sync() error {
	switch {
	case f.fs.n.dead:
		return pathError("sync", f.name, errNodeDown)
	case f.closed:
		return pathError("sync", f.name, os.ErrClosed)
	}
	f.fs.n.crashPoint("sync")
	if err := f.fs.sync(f.in); err != nil {
		return pathError("sync", f.name, err)
	}
	f.fs.n.crashPoint("sync")
	return nil
}

func (f *file) Size() (int64, error) {
	switch {
	case f.fs.n.dead:
		return 0, pathError("stat", f.name, errNodeDown)
	case f.closed:
		return 0, pathError("stat", f.name, os.ErrClosed)
	}
	return f.in.size, nil
}

func (f *file) Close() error {
	if f.closed {
		return pathError("close", f.name, os.ErrClosed)
	}
	f.closed = true
	return nil
}
