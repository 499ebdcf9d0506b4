package process

// HangDisk blocks every change to the node's files until ResumeDisk, as freezing a file system does.
// Reads go on, and so does everything that does not wait for a write.
func (e *Env) HangDisk() { e.gate.update(func() { e.gate.diskHung = true }) }

// FillDisk makes the node's disks report that they are almost full until ResumeDisk, as if another
// program had filled them. It uses no space, and writes still succeed.
func (e *Env) FillDisk() { e.gate.update(func() { e.gate.diskFull = true }) }

// ResumeDisk undoes HangDisk and FillDisk. The blocked writes then complete.
func (e *Env) ResumeDisk() { e.gate.update(func() { e.gate.diskHung, e.gate.diskFull = false, false }) }

// leftOnFullDisk is the free space after FillDisk. It is far below the default reserve.
const leftOnFullDisk = 4 << 20

func (f *fileSystem) Usage(dir string) (total, usable int64, err error) {
	total, usable, err = f.FS.Usage(dir)
	g := f.e.gate
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.diskFull {
		usable = min(usable, leftOnFullDisk)
	}
	return total, usable, err
}

// awaitWritable is awaitThaw for a change to a file: it also blocks while the disk hangs.
func (g *gate) awaitWritable() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	for (g.frozen || g.diskHung) && !g.killed && !g.inBubble {
		g.changed.Wait()
	}
	return !g.killed
}
